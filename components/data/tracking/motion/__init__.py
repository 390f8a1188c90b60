"""Classical vision: background subtraction, automatic crops, optical flow."""
