"""The one config to start with for each job, and what the words in a config's name mean."""

from __future__ import annotations

# The guides name no other configs.
RECOMMENDED_CONFIGS = {
    "discovery_student": "Finds landmarks, a skeleton and a mask of a clip's subject, fast.",
    "factorized_clip": "Also learns a mask and a background, and redraws the subject's pose.",
    "factorized_video": "Finds landmarks in clips, from random weights.",
    "factorized_photos": "Finds landmarks in photographs, from random weights.",
    "keypointgan_frames": "Learns named keypoints from clips plus other individuals' poses.",
    "unpaired_frames": "Learns them from photographs, or if the poses vary widely.",
    "fomm_video_warp": "Animates a picture, after learning from clips of similar subjects.",
    "forecast_subject": "Continues a clip of one person before a still camera.",
    "keypointgan_puppets": "Tries KeypointGAN on generated figures, with no download.",
    "factorized_puppets": "Tries the factorized model, or a part of your own, on such figures.",
    "keypointgan_h36m": "Trains the paper's KeypointGAN, on Human3.6M and a GPU.",
    "factorized_bbc": "Trains the paper's factorized model, on BBC Pose and a GPU.",
}
NAMING = "A config's name is its method, followed by its data and its variant:"
SUFFIXES = {
    "puppets": "generated figures",
    "video, photos": "your own clips or photographs, with small networks",
    "frames": "your own clips or photographs, mostly with the features of DINOv2",
    "clip, subject": "one subject in your own clips, filmed with any camera or a still one",
    "student": "one small network that also finds and masks its subject",
    "warp, flow": "a variant that moves the picture's own pixels, or has a loss on optical flow",
}
