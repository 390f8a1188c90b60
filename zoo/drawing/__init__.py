"""The drawing application: animate, edit, swap and forecast pictures with a trained model."""
