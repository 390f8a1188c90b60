# An adult who stands with hanging arms. docs/reference/inputs.md explains the keys.
# Metres and degrees; x points to the figure's left, y up and z forward.
keypoints: [right_ankle, right_knee, right_hip, left_hip, left_knee, left_ankle, right_wrist,
            right_elbow, right_shoulder, left_shoulder, left_elbow, left_wrist, neck, head_top]

joints:
  pelvis: {at: [0, 1.0, 0], limits: [[-25, 60], [0, 0], [-20, 20]], aliases: [Hips]}
  spine: {parent: pelvis, at: [0, 1.13, -0.005], limits: [[-20, 40], [-40, 40], [-20, 20]]}
  neck: {parent: spine, at: [0, 1.51, 0], aliases: [Neck1, Neck, Neck_01, UpperNeck]}
  skull: {parent: neck, at: [0, 1.57, 0.01], limits: [[-30, 30], [-60, 60], [-15, 15]]}
  head_top: {parent: skull, at: [0, 1.75, 0.02],
             aliases: [EndSiteHead, HeadTop, HeadTop_End, Head_End, HeadNub, Head]}
  left_collar: {parent: neck, at: [0.02, 1.47, -0.01], limits: [[0, 0], [-15, 15], [-5, 15]]}
  left_shoulder: {parent: left_collar, at: [0.175, 1.425, -0.01],
                  aliases: [LeftArm, LeftUpperArm, LeftUpArm, LeftShldr, LeftHumerus],
                  limits: [[-150, 55], [-60, 50], [0, 130]]}
  left_elbow: {parent: left_shoulder, at: [0.205, 1.14, -0.02],
               aliases: [LeftForeArm, LeftElbow, LeftLowerArm, LeftLowArm, LeftRadius],
               limits: [[-140, 0], [0, 0], [0, 0]]}
  left_wrist: {parent: left_elbow, at: [0.22, 0.885, 0], aliases: [LeftWrist, LeftHand],
               limits: [[-20, 20], [-80, 80], [-40, 40]]}
  left_fingers: {parent: left_wrist, at: [0.22, 0.75, 0.005]}
  left_hip: {parent: pelvis, at: [0.095, 0.94, 0],
             aliases: [LeftUpLeg, LeftUpperLeg, LeftThigh, LeftFemur],
             limits: [[-100, 35], [-15, 35], [-8, 45]]}
  left_knee: {parent: left_hip, at: [0.1, 0.51, 0.01],
              aliases: [LeftLeg, LeftKnee, LeftLowerLeg, LeftLowLeg, LeftShin, LeftCalf, LeftTibia],
              limits: [[0, 125], [0, 0], [0, 0]]}
  left_ankle: {parent: left_knee, at: [0.1, 0.095, -0.01], aliases: [LeftAnkle, LeftFoot],
               limits: [[-15, 50], [-10, 30], [-10, 10]]}
  left_heel: {parent: left_ankle, at: [0.1, 0.045, -0.03]}
  left_toes: {parent: left_heel, at: [0.11, 0.025, 0.16]}

# Mixamo, Bandai Namco and CMU's files for MotionBuilder and 3ds Max need only the aliases.
conventions:
  rigify: {pelvis: spine, spine: spine.001, neck: [spine.004, neck], left_hip: thigh.L,
           head_top: [EndSitespine.006, EndSitehead, spine.006, head, EndSitespine.005]}
  smpl: {pelvis: Pelvis, spine: Spine1, left_ankle: LeftAnkle, left_collar: []}
  cmu_daz: {pelvis: hip, spine: abdomen, left_shoulder: lShldr}
  cmu_asf: {pelvis: [root, hip], spine: upperback, left_shoulder: lhumerus}

limbs:
  chest: {joints: [neck, spine], span: [0.17, 1], widths: [0.3, 0.33, 0.32, 0.29, 0.275],
          depths: [0.13, 0.21, 0.23, 0.21, 0.195], shifts: [-0.02, 0, 0.01, 0.01, 0.01]}
  belly: {joints: [pelvis, spine], span: [-0.65, 1], widths: [0.32, 0.32, 0.295, 0.275],
          depths: [0.22, 0.23, 0.2, 0.195], shifts: [-0.02, -0.015, 0.005, 0.01]}
  throat: {joints: [neck, skull], span: [-0.8, 1.2], widths: [0.125, 0.105, 0.105]}
  head: {joints: [skull, head_top], span: [-0.1, 0.72], widths: [0.085, 0.13, 0.15, 0.155, 0.13],
         depths: [0.1, 0.165, 0.19, 0.195, 0.17], shifts: [0.04, 0.015, 0.005, 0, -0.005]}
  nose: {joints: [skull, head_top], span: [0.2, 0.36], widths: [0.035, 0.016], shifts: [0.1, 0.093]}
  ears: {joints: [skull, head_top], span: [0.26, 0.38], widths: [0.168, 0.18], depths: [0.03, 0.04]}
  left_trapezius: {joints: [left_collar, left_shoulder], widths: [0.11, 0.095, 0.095]}
  left_upper_arm: {joints: [left_shoulder, left_elbow], widths: [0.1, 0.105, 0.098, 0.088, 0.075]}
  left_forearm: {joints: [left_elbow, left_wrist], widths: [0.075, 0.085, 0.072, 0.056, 0.048]}
  left_hand: {joints: [left_wrist, left_fingers], widths: [0.04, 0.045, 0.045, 0.025],
              depths: [0.05, 0.09, 0.085, 0.06]}
  left_thigh: {joints: [left_hip, left_knee], widths: [0.165, 0.175, 0.16, 0.13, 0.105],
               depths: [0.19, 0.185, 0.17, 0.14, 0.11], shifts: [-0.015, 0, 0.01, 0.005, 0]}
  left_shin: {joints: [left_knee, left_ankle], widths: [0.105, 0.115, 0.105, 0.075, 0.065],
              shifts: [0, -0.012, -0.012, -0.003, 0]}
  left_foot: {joints: [left_heel, left_toes], widths: [0.075, 0.085, 0.095, 0.075],
              depths: [0.1, 0.11, 0.07, 0.045]}

layers:
  skin:
    colours: [[246, 220, 200], [232, 184, 152], [208, 152, 114], [170, 114, 78], [120, 78, 52], [66, 44, 34]]
    covers: [{all: [0, 1]}]
  lips: {colours: [[170, 90, 85], [80, 40, 40]], covers: [{head: [0.17, 0.24, 0, 22]}]}
  eyes: {colours: [[30, 22, 20], [90, 62, 52]], covers: [{head: [0.5, 0.62, 10, 38]}]}
  beard: {probability: 0.12, colours: [[25, 20, 18], [110, 85, 65]], covers: [{head: [0, 0.28, 0, 80]}]}
  hair:
    probability: 0.96
    colours: [[12, 11, 12], [28, 22, 20], [45, 32, 25], [85, 58, 38], [170, 135, 85], [185, 180, 172]]
    thickness: [0.002, 0.018]
    covers:
      - {head: [[0.85, 1], [0.6, 1, 62, 180], [0.28, 1, 108, 180]]}
      - {head: [[0.75, 1], [0.55, 1, 60, 180], [0.22, 1, 105, 180]]}
      - {head: [[0.82, 1], [0, 1, 68, 180]], ears: [0, 1], throat: [0, 1, 115, 180]}
  cap: {probability: 0.2, thickness: [0.015, 0.025], covers: [{head: [[0.7, 1], [0.55, 1, 90, 180]]}]}
  socks: {probability: 0.7, thickness: [0, 0.003], covers: [{shin: [0.8, 1]}, {shin: [0.6, 1]}, {shin: [0.17, 1]}]}
  shoes: {probability: 0.92, thickness: [0.002, 0.008], patterned: 0.7, covers: [{foot: [0, 1], shin: [0.96, 1]}]}
  trousers:
    thickness: [0.002, 0.024]
    patterned: 0.4
    covers:
      - {belly: [0, 0.6], thigh: [0, 0.12]}
      - {belly: [0, 0.6], thigh: [0, 0.5]}
      - {belly: [0, 0.6], thigh: [0, 0.72]}
      - {belly: [0, 0.6], thigh: [0, 1], shin: [0, 0.2]}
      - {belly: [0, 0.6], thigh: [0, 1], shin: [0, 0.96]}
      - {belly: [0, 0.6], thigh: [0, 1], shin: [0, 0.96]}
  shirt:
    probability: 0.95
    thickness: [0.002, 0.022]
    patterned: 0.7
    covers:
      - {chest: [[0.2, 1], [0, 1, 22, 50], [0, 1, 125, 165]], belly: [0.5, 1]}
      - {chest: [0, 1], belly: [0.5, 1], trapezius: [0.25, 1], upper_arm: [0, 0.4]}
      - {chest: [0, 1], belly: [0.15, 1], trapezius: [0.25, 1], upper_arm: [0, 0.6]}
      - {chest: [0, 1], belly: [0.35, 1], trapezius: [0.25, 1], upper_arm: [0, 0.8]}
      - {chest: [0, 1], belly: [0.2, 1], trapezius: [0, 1], upper_arm: [0, 1], forearm: [0, 0.92]}
      - {chest: [0, 1], belly: [0, 1], trapezius: [0, 1], upper_arm: [0, 1], forearm: [0, 0.92], thigh: [0, 0.3]}
  gloves: {probability: 0.1, thickness: [0.002, 0.015], covers: [{hand: [0, 1]}]}
