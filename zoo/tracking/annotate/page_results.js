// What page.html does only for a result of predict: it plays the recording, and swaps individuals.
const MAX_PLAYBACK_FPS = 60, MAX_DOUBT_ZOOM = 6;
const LATER_NOTE = "This result is large, so its tables are written when you end the command. Your corrections are saved.";
let playback = null;
const swappedPair = () => [+$("first").value, +$("second").value];

function setUpResult() {
  document.title = $("title").textContent = "Correct a result";
  document.body.classList.add("result");
  $("accept").textContent = "Frame is right";
  $("next").textContent = "Next doubtful frame";
  const swappable = state.result.partners.flatMap((partners, i) => partners.length ? [i] : []);
  $("swapping").hidden = !swappable.length;
  listIndividuals("first", swappable);
  offerSwap(swappable[0]);
  $("play").onclick = togglePlayback;
  $("swap").onclick = swap;
  $("undo-swap").onclick = undoSwap;
  $("first").onchange = () => offerSwap(...swappedPair());
}
function listIndividuals(id, individuals) {
  $(id).replaceChildren(...individuals.map(i => new Option(state.result.individuals[i], i)));
}
function offerSwap(first, second) {  // only within an arena, which no animal leaves
  const partners = state.result.partners[first];
  if (!partners?.length) return;
  $("first").value = first;
  listIndividuals("second", partners);
  if (partners.includes(second)) $("second").value = second;
}
function nearestPredicted(f) {  // in the direction of travel, if only a part of the recording was predicted
  const predicted = state.result?.predicted;
  if (!predicted) return f;
  return f < wanted ? predicted.findLast(p => p <= f) ?? predicted[0] : predicted.find(p => p >= f) ?? predicted.at(-1);
}
function pause() {
  if (!playback) return;
  latestRequest++;  // the shown frame stays, although the next one is on its way
  [playback, isLoading] = [null, false];
  $("time").value = $("frame").value = wanted = t;
  $("play").textContent = "Play";
}
async function togglePlayback() {  // no frame is skipped, so it may be slower than the recording
  if (playback || !state.result) return pause();
  const own = playback = {}, interval = 1000 / Math.min(state.result.fps, MAX_PLAYBACK_FPS);
  $("play").textContent = "Pause";
  while (playback === own && t < state.clips[0].frames - 1) {
    const shown = showFrame(0, t + 1).catch(error => { pause(); setStatus(error.message, true); });
    await Promise.all([shown, new Promise(resolve => setTimeout(resolve, interval))]);
  }
  if (playback === own) pause();
}
// Selects the individuals that are in doubt, and enlarges them.
function showDoubted(individuals) {
  animal = animals[individuals[0]];
  if (individuals.length > 1) offerSwap(...individuals);
  const points = individuals.flatMap(i => shownPoints(animals[i])).filter(p => p);
  if (!points.length) return;
  const [low, high] = [Math.min, Math.max].map(pick => [0, 1].map(i => pick(...points.map(p => p[i]))));
  zoom = Math.max(1, Math.min(MAX_DOUBT_ZOOM, ...high.map((value, i) => 1 / (3 * (value - low[i])))));
  crosshair = low.map((value, i) => clamp((value + high[i]) / 2, 1));
  panTo();
}
function restorePrediction() {
  remember();
  animals.forEach(a => Object.assign(a, {points: noPoints(), hidden: noPoints()}));
  save();
}
// Sends a swap or its undoing, and shows the result at frame f. The page takes no input meanwhile.
async function changeIdentities(path, body, f, message) {
  pause();
  document.body.inert = true;
  setStatus("Saving…");
  await pendingSaves;
  const error = outbox.size ? {message: "the points have to be saved first."} :
    await request(path, body).then(() => null, error => error);
  setState(await request("state").catch(() => state));
  await goToFrame(0, f);
  if (!error && path === "swap") undoStack = [undoSwap];
  setStatus(error ? `Not saved: ${error.message}` : message, error);
  document.body.inert = false;
  canvas.focus({preventScroll: true});
}
const describePair = pair => pair.map(i => state.result.individuals[i]).join(" and ");
function swap() {  // from the frame that was asked for, which may not be shown yet
  pause();
  const pair = swappedPair();
  changeIdentities("swap", [...pair, wanted], wanted, `Swapped ${describePair(pair)} from frame ${wanted} onwards.`);
}
function undoSwap() {
  const [first, second, f] = state.result.swaps.at(-1);
  changeIdentities("undo", [], f, `Undid the swap of ${describePair([first, second])} at frame ${f}.`);
}
function describeResult() {
  $("undo-swap").disabled = !state.result.swaps.length;
  $("restore").disabled = !animals.some(isBegun);
}
