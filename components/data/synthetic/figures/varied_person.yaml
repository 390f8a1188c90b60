# The person with fingers, and in more kinds of clothes and hair.
base: person

limbs:  # a finger that a figure lacks is curled into its fist
  left_hand: {joints: [left_wrist, left_fingers], span: [0, 0.65], widths: [0.042, 0.048, 0.05],
              depths: [0.055, 0.09, 0.095]}
  left_thumb: {joints: [left_wrist, left_fingers], span: [0.15, 0.75], widths: [0.034, 0.025, 0.02],
               shifts: [0.025, 0.055, 0.075], probability: 0.5}
  left_spread_thumb: {joints: [left_wrist, left_fingers], span: [0.25, 0.55], widths: 0.025,
                      depths: [0.05, 0.05, 0.03], shifts: [0.03, 0.08, 0.12], probability: 0.35}
  left_index: {joints: [left_wrist, left_fingers], span: [0.6, 1.34], widths: [0.024, 0.019],
               shifts: [0.032, 0.05], probability: 0.8}
  left_middle: {joints: [left_wrist, left_fingers], span: [0.6, 1.42], widths: [0.024, 0.019],
                shifts: [0.01, 0.015], probability: 0.65}
  left_ring: {joints: [left_wrist, left_fingers], span: [0.6, 1.34], widths: [0.023, 0.018],
              shifts: [-0.012, -0.02], probability: 0.6}
  left_little: {joints: [left_wrist, left_fingers], span: [0.6, 1.15], widths: [0.021, 0.016],
                shifts: [-0.033, -0.055], probability: 0.6}

layers:
  gloves: {probability: 0, covers: [{hand: [0, 1]}]}
  wide_trousers:
    probability: 0.15
    thickness: [0.02, 0.05]
    patterned: 0.3
    covers:
      - {belly: [0, 0.45], thigh: [0, 0.7]}
      - {belly: [0, 0.45], thigh: [0, 1], shin: [0, 0.92]}
  jacket:
    probability: 0.45
    thickness: [0.008, 0.045]
    patterned: 0.2
    covers:
      - {chest: [0, 1], belly: [0, 1], trapezius: [0, 1], upper_arm: [0, 1], forearm: [0, 0.9]}
      - {chest: [0, 1], belly: [0, 1], trapezius: [0, 1], upper_arm: [0, 1], forearm: [0, 0.3]}
      - {chest: [0, 1], belly: [0, 1], trapezius: [0.2, 1], upper_arm: [0, 0.55]}
      - {chest: [0, 1, 20, 180], belly: [0, 1, 25, 180], trapezius: [0, 1], upper_arm: [0, 1],
         forearm: [0, 0.9]}
  long_hair:
    probability: 0.35
    colours: [[12, 11, 12], [45, 32, 25], [85, 58, 38], [150, 80, 45], [190, 160, 110]]
    thickness: [0.012, 0.034]
    covers:
      - {head: [[0.85, 1], [0, 1, 62, 180]], ears: [0, 1], throat: [0, 1, 85, 180]}
      - {head: [[0.8, 1], [0.2, 1, 65, 180]], ears: [0, 1]}
