// The pointer, the keys and the buttons of page.html.

// Moves the crosshair to the pointer; returns the pointer's position in fractions of the canvas.
function followPointer(event) {
  const box = canvas.getBoundingClientRect();
  const anchor = [(event.clientX - box.left) / box.width, (event.clientY - box.top) / box.height];
  crosshair = anchor.map((value, i) => clamp(value / zoom + viewOrigin[i], 1));
  isAimed = false;
  return anchor;
}
function findNearest() {  // to the crosshair; the selected animal wins a tie
  const [x, y] = toCanvas(crosshair);
  let nearest = {distance: Infinity};
  [animal, ...animals].forEach(owner => shownPoints(owner).forEach((p, k) => {
    const distance = p ? Math.hypot(toCanvas(p)[0] - x, toCanvas(p)[1] - y) : Infinity;
    if (distance < nearest.distance) nearest = {distance, owner, k, position: p};
  }));
  return nearest;
}
function findGrabbed() {  // the point whose marker is under the crosshair, or null
  const nearest = findNearest();
  const radius = nearest.owner && Math.max(GRAB_RADIUS_PX * markerSize(nearest.owner), MIN_GRAB_RADIUS_PX);
  return nearest.distance < radius * markerScale() ? nearest : null;
}
// A click never moves a point that is there, unless the user has chosen it for that.
const isSettled = (a, k) => a.points[k] || a.hidden[k] || (state.result && suggestion(a, k));
function miss(hint) {
  hasMissed = true;
  setStatus(hint);
}
// What a click does, of the pointer or of the Enter key: it selects the point under it, or places the selected one.
function clickAt(position, grabbed) {
  const name = state.names[selected], isOpen = !isSettled(animal, selected);
  const isOwnSuggestion = isOpen && grabbed?.owner === animal && grabbed.k === selected;
  // A point that the user has chosen may be placed close to another, but never on it.
  const isBeside = isChosen && isOpen && grabbed?.distance > POINT_DRAG_THRESHOLD_PX * markerScale();
  if (grabbed && !isOwnSuggestion && !isBeside) {
    if (isOpen || isChosen) {
      miss(`Selected ${state.names[grabbed.k]}. To place ${name} this close to it, ` +
        (isOpen && !isChosen ? `choose ${name} in the list first, or zoom in.` : "zoom in, or drag it there."));
    }
    [animal, selected, isChosen] = [grabbed.owner, grabbed.k, false];
    draw();
  } else if (!isRecorded(position)) {
    miss("Nothing is placed, since the striped part lies outside the recording. If the point is there, press X for hidden.");
  } else if (isOpen || isChosen) {
    decidePoint(position.slice());
  } else {
    miss(`To move ${name}, drag it, or choose it in the list and click.`);
  }
}
function clickAtCrosshair() {  // unless it only lies where something else has left it
  if (!isAimed) return miss("Nothing is placed. Move the crosshair with the arrow keys, and then press Enter.");
  isAimed = false;
  clickAt(crosshair, findGrabbed());
}
// Returns a handler for an edit. While another frame loads, the edit would reach a frame that it was not meant for,
// and a key that is held down would decide one point after the other.
const asEdit = action => event => {
  pause();
  if (image && !isLoading && !event.repeat) action(event);
};

canvas.onpointerdown = event => {
  pressed = null;
  if (event.button || event.ctrlKey || !event.isPrimary || !image) return;  // on a Mac, Ctrl opens the menu
  pause();
  canvas.focus({preventScroll: true});  // which loads the frame whose number was typed
  if (isLoading) return;
  followPointer(event);
  if (event.shiftKey && animals.length > 1) {
    selectAnimal(findNearest().owner || animal);
    return draw();
  }
  pressed = drag = {grabbed: findGrabbed(), start: crosshair.slice(), x: event.clientX, y: event.clientY, moved: false};
  canvas.setPointerCapture(event.pointerId);
};
canvas.onpointermove = event => {
  if (!drag || !event.isPrimary) return;
  const {grabbed, start} = drag;
  if (!drag.moved) {
    if (Math.hypot(event.clientX - drag.x, event.clientY - drag.y) < (grabbed ? POINT_DRAG_THRESHOLD_PX : DRAG_THRESHOLD_PX)) return;
    if (grabbed) { beginEdit(); [animal, selected, isChosen] = [grabbed.owner, grabbed.k, false]; }
    [drag.moved, pressed] = [true, null];
  }
  const anchor = followPointer(event);
  if (!grabbed) { crosshair = start.slice(); return zoomBy(1, anchor); }
  animal.points[selected] = grabbed.position.map((value, i) =>
    recorded[0][i] + clamp(value + crosshair[i] - start[i] - recorded[0][i], recorded[1][i] - recorded[0][i]));
  draw();
};
canvas.onpointerup = () => {
  if (drag?.moved && drag.grabbed) {
    selected = listOpen().find(([a, k]) => a === animal && !suggestion(a, k))?.[1] ?? selected;
    save();
  }
  drag = null;
};
canvas.onpointercancel = () => {
  if (drag?.moved && drag.grabbed) undo();
  pressed = drag = null;
};
canvas.onclick = event => {
  if (pressed && event.detail <= 1) clickAt(pressed.start, pressed.grabbed);  // not the second click of a double one
  pressed = null;
};
canvas.onwheel = event => {
  event.preventDefault();
  zoomBy(Math.exp(-event.deltaY / 500), followPointer(event));
};

const zoomIn = () => zoomBy(1.5), zoomOut = () => zoomBy(1 / 1.5);
const hidePoint = () => decidePoint(null);
const addPoint = () => editKeypoints("add", $("new-name").value);
$("time").onchange = $("frame").onchange = event => goToNumber(+event.target.value);
$("frame").onkeydown = event => { if (event.key === "Enter") canvas.focus({preventScroll: true}); };
$("new-name").onkeydown = event => { if (event.key === "Enter" && !event.isComposing) addPoint(); };
$("undo").onclick = asEdit(undo);
$("next").onclick = nextProposedFrame;
$("accept").onclick = asEdit(acceptSuggestions);
$("brightness").oninput = $("contrast").oninput = drawCanvas;
$("add-point").onclick = addPoint;
$("rename-point").onclick = () => editKeypoints("rename", state.names[selected], $("new-name").value);
$("remove-point").onclick = () => editKeypoints("remove", state.names[selected]);
$("connect").onclick = () => editKeypoints("connect", state.names[selected], state.names[$("other").selectedIndex]);
window.onresize = () => image && drawCanvas();
$("other").onchange = describeEdge;
$("hide").onclick = asEdit(hidePoint);
$("empty").onclick = asEdit(toggleEmpty);
$("restore").onclick = asEdit(restorePrediction);
$("add-animal").onclick = asEdit(addAnimal);
$("delete-animal").onclick = asEdit(deleteAnimal);
$("zoom-in").onclick = zoomIn;
$("zoom-out").onclick = zoomOut;
document.addEventListener("click", event => {  // after the mouse, Tab and Enter belong to the frame again
  if (event.detail && event.target.closest("button")) canvas.focus({preventScroll: true});
}, true);
document.addEventListener("focusin", event => {  // an Enter too many after typing is not meant for the frame
  if (event.target.matches("input")) isAimed = false;
});

const ARROWS = {ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1]};
const SHORTCUTS = {
  x: asEdit(hidePoint), z: asEdit(undo), g: asEdit(acceptSuggestions), e: asEdit(toggleEmpty),
  a: asEdit(addAnimal), delete: asEdit(deleteAnimal),
  p: togglePlayback, n: nextProposedFrame, l: nextLandmark, s: nextAnimal,
  0: () => zoomBy(0), "+": zoomIn, "=": zoomIn, "-": zoomOut,
  ".": () => goToNumber(wanted + 1), ",": () => goToNumber(wanted - 1),
};
document.onkeydown = event => {
  const isUndo = event.key.toLowerCase() === "z" && !event.shiftKey, count = state?.names.length;
  if (((event.ctrlKey || event.metaKey) && !isUndo) || event.altKey || document.body.inert || !image || drag) return;
  if (event.target.matches("[type=text], [type=number], select")) return;
  if (event.target.matches("[type=range]") && event.key in ARROWS) return;
  const direction = ARROWS[event.key], shortcut = SHORTCUTS[event.key.toLowerCase()];
  if (direction) {
    const step = (event.shiftKey ? 10 : 1) * CANVAS_SIZE_PX / 256 / zoom;  // in canvas pixels
    const size = [canvas.width, canvas.height];
    crosshair = crosshair.map((value, i) => clamp(value + step * direction[i] / size[i], 1));
    isAimed = true;
    zoomBy(1);
  } else if (event.key === "Enter" && !event.target.matches("button, summary, input")) asEdit(clickAtCrosshair)(event);
  else if (event.key === "Tab" && event.target.matches("canvas, body")) choosePoint((selected + (event.shiftKey ? count - 1 : 1)) % count);
  else if (event.key === "Escape") $("next").focus();
  else if (/^[1-9]$/.test(event.key) && event.key <= count) choosePoint(event.key - 1);
  else if (shortcut) shortcut(event);
  else return;
  event.preventDefault();
};
