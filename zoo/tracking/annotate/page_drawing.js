// Draws the frame of page.html with its points, and the lists beside it.
const MAX_LISTED_FRAMES = 120;  // a long recording has thousands of doubtful ones

function stroke(width, style, dash = []) {
  context.lineWidth = width;
  context.strokeStyle = style;
  context.setLineDash(dash);
  context.stroke();
}
// Brightness is a gamma curve; contrast stretches around the mean of what is in view, so that it
// also works on dark frames. Safari's canvas has no filters.
function adjustLevels() {
  const gamma = 2 ** -$("brightness").value, gain = 2 ** $("contrast").value;
  if (gamma === 1 && gain === 1) return;
  const pixels = context.getImageData(0, 0, canvas.width, canvas.height), data = pixels.data;
  const curve = Array.from({length: 256}, (_, level) => 255 * (level / 255) ** gamma);
  let sum = 0, weight = 0;
  for (let i = 0; i < data.length; i += 4) { sum += curve[data[i + 1]] * data[i + 3]; weight += data[i + 3]; }
  const mean = sum / weight;
  const table = Uint8ClampedArray.from(curve, level => mean + gain * (level - mean));
  for (let i = 0; i < data.length; i++) if (i % 4 < 3) data[i] = table[data[i]];
  context.putImageData(pixels, 0, 0);
}
function measureSpread(a) {  // the width and height of its points on the canvas
  const corners = shownPoints(a).filter(p => p).map(toCanvas);
  return [0, 1].map(i => Math.max(...corners.map(p => p[i])) - Math.min(...corners.map(p => p[i])));
}
function markerSize(a) {  // in a whole frame, markers of full size would hide a small animal
  if (!state.whole_frames) return 1;
  return a !== animal ? .4 : Math.max(.5, clamp(Math.hypot(...measureSpread(a)) / 400, 1));
}
// Alone, an animal's points have the keypoints' colours; among several, its own.
function drawAnimal(a) {
  const shown = shownPoints(a), isAlone = animals.length === 1, isSelected = a === animal;
  const corners = shown.filter(p => p).map(toCanvas), spread = measureSpread(a), size = markerSize(a);
  context.beginPath();
  if (!isAlone) a.trail?.filter(p => p).forEach(p => context.lineTo(...toCanvas(p)));
  stroke(1.5, animalColour(a));
  state.edges.forEach(([from, to]) => {
    if (!shown[from] || !shown[to] || isUnsure(a, from) || isUnsure(a, to)) return;
    const dash = state.result || (a.points[from] && a.points[to]) ? [] : [6, 6];
    context.beginPath();
    context.moveTo(...toCanvas(shown[from]));
    context.lineTo(...toCanvas(shown[to]));
    stroke(3.5, "#0007", dash);
    stroke(1.5, isAlone ? "#fffd" : animalColour(a), dash);
  });
  shown.forEach((p, k) => {
    if (!p) return;
    const [x, y] = toCanvas(p), scale = size * markerScale(), isPlaced = a.points[k];
    const radius = (isSelected && k === selected ? 11 : 8) * scale, dash = isPlaced || (state.result && !isUnsure(a, k)) ? [] : [5 * scale, 3 * scale];
    context.beginPath();
    if (isPlaced) context.arc(x, y, radius, 0, 2 * Math.PI);
    else context.rect(x - radius, y - radius, 2 * radius, 2 * radius);
    stroke((isPlaced ? 6 : 4) * scale, "#000a", dash);
    context.fillStyle = isAlone ? colour(k) : animalColour(a);
    stroke((isPlaced ? 3 : 2) * scale, context.fillStyle, dash);
    context.fillRect(x - 1.5, y - 1.5, 3, 3);
    // the number tells whether it is on the right part
    const number = isSelected && !(isPlaced && isAlone) ? k + 1 : "";
    drawText(`${number}${isUnsure(a, k) ? "?" : ""}`, x + radius + 3, y - radius);
  });
  if (isAlone || !corners.length) return;
  const [left, top] = [0, 1].map(i => Math.min(...corners.map(p => p[i])) - 16);
  if (isSelected) {
    context.beginPath();
    context.rect(left, top, spread[0] + 32, spread[1] + 32);
    stroke(1, animalColour(a));
  }
  drawText(animalName(a), left, top + (isSelected ? -4 : 10));
}
function drawText(text, x, y) {
  context.font = `bold ${13 * markerScale()}px system-ui, sans-serif`;
  context.setLineDash([]);
  context.lineWidth = 2 * markerScale();
  context.strokeStyle = "#000";
  context.strokeText(text, x, y);
  context.fillText(text, x, y);
}
function drawCanvas() {
  const [[left, top], [right, bottom]] = recorded.map(toCanvas);
  context.clearRect(0, 0, canvas.width, canvas.height);
  context.save();
  context.beginPath();
  context.rect(left, top, right - left, bottom - top);
  context.clip();  // beyond it, the image only repeats the frame's edge
  context.imageSmoothingQuality = "high";
  context.drawImage(image, viewOrigin[0] * image.width, viewOrigin[1] * image.height,
    image.width / zoom, image.height / zoom, 0, 0, canvas.width, canvas.height);
  context.restore();
  adjustLevels();
  if (!isEmpty) landmarks.forEach(p => {
    context.beginPath();
    context.arc(...toCanvas(p), 6, 0, 2 * Math.PI);
    stroke(4, "#0008");
    stroke(1.5, "#fff");
  });
  [...animals.filter(a => a !== animal), animal].forEach(drawAnimal);
  const [x, y] = toCanvas(crosshair);
  context.beginPath();
  context.moveTo(x - 14, y); context.lineTo(x + 14, y);
  context.moveTo(x, y - 14); context.lineTo(x, y + 14);
  stroke(1, "#fff");
}
function choiceButton(text, fill, isFilled, isPressed, choose) {
  const button = document.createElement("button"), dot = document.createElement("span");
  dot.className = "dot";
  dot.style.background = isFilled ? fill : "none";
  dot.style.border = `2px solid ${fill}`;
  button.append(dot, text);
  button.setAttribute("aria-pressed", isPressed);
  button.onclick = () => { choose(); draw(); };
  return button;
}
function draw() {
  if (animal.points.length !== state.names.length) return;  // the keypoints are being changed
  drawCanvas();
  $("names").replaceChildren(...state.names.map((name, k) => {
    const fill = animals.length === 1 ? colour(k) : animalColour(animal);
    const button = choiceButton(`${k + 1}  ${name}`, fill, animal.points[k], k === selected, () => choosePoint(k));
    button.append(Object.assign(document.createElement("small"), {textContent: describePoint(animal, k)}));
    return button;
  }));
  $("animals").replaceChildren(...animals.map(a =>
    choiceButton(animalName(a), animalColour(a), hasPoints(a), a === animal, () => selectAnimal(a))));
  $("delete-animal").textContent = state.result ? `${animalName(animal)} is not here` : `Delete animal ${animals.indexOf(animal) + 1}`;
  $("delete-animal").disabled = !canDeleteAnimal();
  listFrames();
  $("progress").textContent = state.result ?
    `Corrected frames: ${labelled.size}. Shown: ${frameName}` :
    `Frames with points: ${labelled.size}. ${empty.size ? `Empty: ${empty.size}. ` : ""}Shown: ${frameName}`;
  $("empty-mark").hidden = !isEmpty;
  $("empty").setAttribute("aria-pressed", isEmpty);
  $("accept").disabled = !countSuggestions();
  $("rename-point").textContent = `Rename ${state.names[selected]}`;
  $("remove-point").textContent = `Remove ${state.names[selected]}`;
  describeEdge();
  describeUnfinished();
  if (state.result) describeResult();
}
function describePoint(a, k) {
  if (a.points[k]) return "placed";
  if (a.hidden[k]) return "hidden";
  if (!suggestion(a, k)) return "not placed";
  return `${state.result ? "predicted" : "suggested"}${isUnsure(a, k) ? ", unsure" : ""}`;
}
function listFrames() {  // those around the shown one
  const current = state.proposed.findIndex(([c, f]) => c === clip && f === t);
  const start = clamp(current - MAX_LISTED_FRAMES / 2, Math.max(state.proposed.length - MAX_LISTED_FRAMES, 0));
  $("frames").replaceChildren(...state.proposed.slice(start, start + MAX_LISTED_FRAMES).map(([c, f], i) => {
    const button = document.createElement("button"), key = frameKey(c, f);
    button.textContent = state.result ? f : start + i + 1;
    button.title = `${state.clips[c].name}, frame ${f}`;
    button.className = unfinished.has(key) ? "unfinished" : !isDone([c, f]) ? "" :
      state.result && !labelled.has(key) ? "seen" : "labelled";
    if (button.className) button.title += `, ${state.result && labelled.has(key) ? "corrected" : button.className}`;
    if (button.classList.toggle("empty", empty.has(key))) button.title += ", marked as empty";
    button.setAttribute("aria-current", start + i === current);
    button.onclick = () => goToFrame(c, f, true);
    return button;
  }));
}
function describeUnfinished() {
  const count = unfinished.size - unfinished.has(frameKey(clip, t));
  $("unfinished").hidden = !count;
  $("unfinished").textContent = `${count} other ${count > 1 ? "frames are" : "frame is"} unfinished: a point there ` +
    "is neither placed nor hidden. N comes back to it.";
}
function describeEdge() {
  const other = $("other").selectedIndex;
  const exists = other !== selected && state.edges.some(edge => edge.includes(selected) && edge.includes(other));
  $("connect").disabled = other === selected;
  $("connect").textContent = `${exists ? "Remove" : "Add"} line from ${state.names[selected]} to`;
}
