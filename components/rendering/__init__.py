"""Drawing with a trained pipeline: animation, backgrounds and limbs."""
