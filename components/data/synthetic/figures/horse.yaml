# A standing horse. docs/reference/inputs.md explains the keys.
# Metres and degrees; x points to the figure's left, y up and z forward.
keypoints: [tail_base, left_stifle, left_hock, left_hind_hoof, right_hock, right_hind_hoof, withers,
            left_elbow, left_knee, left_fore_hoof, right_knee, right_fore_hoof, poll, nose,
            right_stifle, right_elbow]

joints:
  croup: {at: [0, 1.24, -0.38], limits: [[-15, 5], [0, 0], [-4, 4]]}
  chest: {parent: croup, at: [0, 1.18, 0.33], limits: [[-5, 5], [-12, 12], [0, 0]]}
  withers: {parent: chest, at: [0, 1.56, 0.25]}
  neck: {parent: chest, at: [0, 1.28, 0.4], limits: [[-25, 50], [-35, 35], [0, 0]]}
  skull: {parent: neck, at: [0, 1.88, 0.83], limits: [[-30, 25], [-35, 35], [-10, 10]]}
  poll: {parent: skull, at: [0, 2.0, 0.87]}
  nose: {parent: skull, at: [0, 1.5, 1.2]}
  left_ear: {parent: skull, at: [0.11, 2.13, 0.86]}
  tail_base: {parent: croup, at: [0, 1.44, -0.64], limits: [[-10, 60], [0, 0], [-25, 25]]}
  tail: {parent: tail_base, at: [0, 1.18, -0.8], limits: [[-15, 25], [0, 0], [-20, 20]]}
  tail_tip: {parent: tail, at: [0, 0.55, -0.84]}
  left_shoulder: {parent: chest, at: [0.15, 1.25, 0.4], limits: [[-25, 18], [0, 0], [-3, 3]]}
  left_elbow: {parent: left_shoulder, at: [0.15, 0.88, 0.36], limits: [[-50, 12], [0, 0], [-4, 4]]}
  left_knee: {parent: left_elbow, at: [0.13, 0.46, 0.37], limits: [[-1, 80], [0, 0], [0, 0]]}
  left_fetlock: {parent: left_knee, at: [0.12, 0.17, 0.36], limits: [[-10, 50], [0, 0], [0, 0]]}
  left_fore_hoof: {parent: left_fetlock, at: [0.12, 0.03, 0.42]}
  left_hip: {parent: croup, at: [0.13, 1.28, -0.43], limits: [[-28, 28], [0, 0], [-3, 4]]}
  left_stifle: {parent: left_hip, at: [0.17, 0.88, -0.42], limits: [[-10, 25], [0, 0], [0, 0]]}
  left_hock: {parent: left_stifle, at: [0.13, 0.55, -0.6], limits: [[-45, 5], [0, 0], [0, 0]]}
  left_hind_fetlock: {parent: left_hock, at: [0.12, 0.17, -0.6], limits: [[-10, 50], [0, 0], [0, 0]]}
  left_hind_hoof: {parent: left_hind_fetlock, at: [0.12, 0.03, -0.54]}

limbs:
  barrel: {joints: [croup, chest], widths: [0.5, 0.52, 0.58, 0.54, 0.42],
           depths: [0.58, 0.56, 0.6, 0.67, 0.68], shifts: [0.01, -0.02, -0.05, -0.03, 0]}
  withers: {joints: [chest, withers], span: [0.2, 0.85], widths: [0.34, 0.14], depths: [0.55, 0.25]}
  neck: {joints: [neck, skull], widths: [0.32, 0.22, 0.17, 0.16], depths: [0.58, 0.42, 0.3, 0.24]}
  mane: {joints: [neck, skull], widths: [0.07, 0.16, 0.14, 0.08], depths: [0.1, 0.17, 0.15, 0.1],
         shifts: [-0.28, -0.19, -0.14, -0.12]}
  head: {joints: [skull, nose], span: [0.05, 0.92], widths: [0.18, 0.21, 0.15, 0.11, 0.125],
         depths: [0.22, 0.3, 0.24, 0.16, 0.16], shifts: [0.02, -0.01, -0.01, -0.01, -0.02]}
  left_ear: {joints: [skull, left_ear], span: [0.45, 1], widths: [0.06, 0.06, 0.015]}
  dock: {joints: [tail_base, tail], widths: [0.07, 0.13]}
  tail: {joints: [tail, tail_tip], widths: [0.13, 0.19, 0.15, 0.05]}
  left_shoulder: {joints: [left_shoulder, left_elbow], widths: [0.17, 0.21, 0.15], depths: [0.34, 0.36, 0.2]}
  left_forearm: {joints: [left_elbow, left_knee], widths: [0.15, 0.12, 0.085, 0.095], depths: [0.19, 0.14, 0.09, 0.1]}
  left_cannon: {joints: [left_knee, left_fetlock], widths: [0.09, 0.06, 0.06, 0.085]}
  left_fore_foot: {joints: [left_fetlock, left_fore_hoof], span: [0, 0.8], widths: [0.08, 0.07, 0.115]}
  left_thigh: {joints: [left_hip, left_stifle], widths: [0.27, 0.26, 0.16], depths: [0.46, 0.45, 0.28]}
  left_gaskin: {joints: [left_stifle, left_hock], widths: [0.15, 0.12, 0.085, 0.1], depths: [0.26, 0.18, 0.115, 0.13]}
  left_hind_cannon: {joints: [left_hock, left_hind_fetlock], widths: [0.1, 0.065, 0.062, 0.088]}
  left_hind_foot: {joints: [left_hind_fetlock, left_hind_hoof], span: [0, 0.8], widths: [0.08, 0.07, 0.115]}

layers:
  coat:
    colours: [[16, 15, 17], [45, 30, 25], [100, 52, 30], [150, 82, 42], [195, 150, 100], [225, 222, 215]]
    covers: [{all: [0, 1]}]
  markings:
    probability: 0.7
    colours: [[20, 18, 18], [25, 22, 20], [230, 225, 215], [235, 232, 225]]
    covers:
      - {cannon: [0, 1], hind_cannon: [0, 1], fore_foot: [0, 1], hind_foot: [0, 1]}
      - {hind_cannon: [0.5, 1], hind_foot: [0, 1], head: [0.15, 1, 0, 20]}
  hair:
    colours: [[14, 13, 14], [22, 18, 17], [80, 45, 28], [215, 200, 170]]
    thickness: [0.005, 0.04]
    covers: [{mane: [0, 1], dock: [0, 1], tail: [0, 1]}]
  horn: {colours: [[35, 32, 30], [150, 135, 110]], covers: [{fore_foot: [0.65, 1], hind_foot: [0.65, 1]}]}
  face: {colours: [[15, 13, 13], [55, 45, 42]], covers: [{head: [[0.24, 0.33, 45, 68], [0.92, 1]]}]}
  saddle: {probability: 0.2, thickness: [0.01, 0.04], covers: [{barrel: [0.4, 0.9, 0, 80]}]}
