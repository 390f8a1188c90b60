// Sends the edits of page.html in order, and keeps those that do not arrive until they do.
const RETRY_MS = 1500;
const TABLE_ROUNDING_PX = .02;
const outbox = new Map();  // frame -> its latest edit that is not saved yet
const known = new Map();  // frame -> its instances and its mark, as this tab has last loaded or saved them
let pendingSaves = Promise.resolve(), retry, failure = "";
const storageKey = key => `${state.file}\n${key}`;

function queueSave(key, edit) {
  outbox.set(key, edit);
  if (failure) keepUnsent();
  sendOutbox();
}
function sendOutbox() {  // in sequence, so that a slow request cannot undo a later click
  return pendingSaves = pendingSaves.then(async () => {
    clearTimeout(retry);
    failure = "";
    for (const [key, edit] of [...outbox]) {
      if (!await send(key, edit)) break;
    }
    if (failure) {
      keepUnsent();
      retry = setTimeout(sendOutbox, RETRY_MS);
    }
    describeUnsent();
  });
}
// Returns whether the edit is settled, because it is saved or can never be.
async function send(key, edit) {
  const base = known.get(key);  // with it, the server changes only what this edit has, and keeps those of others
  try {
    const answer = await request(`points/${key}`,
      {...edit, base: base.instances, revision: base.revision, empty: edit.empty === base.empty ? null : edit.empty});
    known.set(key, {...edit, revision: base.revision});
    describeUnwritten(answer.unwritten);
    // If a further edit follows, its answer will do.
    if (outbox.get(key) === edit && key === frameKey(clip, t) && !drag) showSaved(key, edit, answer);
    if (answer.is_written === false) setStatus(LATER_NOTE, false, "quality");
  } catch (error) {
    if (!error.isRefused) return !(failure = error.message);
    showRefusal(`Frame ${key.split("/")[1]} is not saved: ${error.message}`);
  }
  if (outbox.get(key) === edit) outbox.delete(key);
  localStorage.removeItem(storageKey(key));
  return true;
}
// Shows the frame as it is saved, if that is not the edit, because another tab or program has changed it too.
function showSaved(key, edit, {instances, empty: isMarked}) {
  const isSamePoint = (p, q) => Array.isArray(p) && Array.isArray(q) ?
    p.every((value, i) => Math.abs(value - q[i]) * frameSize[i] < TABLE_ROUNDING_PX) : p === q;
  const isSaved = (sent, i) =>  // a set may have sorted its animals
    (state.result ? [instances[i]] : instances).some(saved => saved.every((p, k) => isSamePoint(p, sent[k])));
  if (isMarked === edit.empty && instances.length === edit.instances.length && edit.instances.every(isSaved)) return;
  const index = animals.indexOf(animal);
  const guessed = state.result || (animals.length === 1 && !isMarked) ? animals : [];  // which keep their order
  const [suggested, unsure, trails] = ["suggested", "unsure", "trail"].map(field => guessed.map(a => a[field]));
  animals = toAnimals({instances, suggested, unsure, trails});
  animal = animals[index] ?? animals[0];
  [isEmpty, undoStack, pressed] = [isMarked, [], null];  // an undo would take the other changes back too
  known.set(key, {...known.get(key), instances, empty: isMarked});
  markFrame();
  setStatus("This frame was changed elsewhere too. It now shows what is saved.");
  draw();
}
function describeUnwritten(reason) {
  $("unwritten").hidden = !reason;
  $("unwritten").textContent = "Your changes are saved, but the tables lack them. They are written with your next " +
    `change or when you end the command, once this is solved: ${reason}`;
}
async function showRefusal(message) {  // with what is saved in place of the edit
  setStatus(message, true);
  if (!image) return;
  const saved = await request("state").catch(() => state);
  if (`${saved.names}` !== `${state.names}`) return;  // only a reload helps, as the message says
  setState(saved);
  await goToFrame(clip, t);
  setStatus(message, true);
}
// A command that is run again has another secret, so only the tab that it opens can send these.
function keepUnsent() {
  outbox.forEach((edit, key) => localStorage.setItem(storageKey(key), JSON.stringify([edit, known.get(key)])));
}
function sendKept() {
  for (const [item, text] of Object.entries(localStorage)) {
    if (!item.startsWith(storageKey(""))) continue;
    const key = item.slice(storageKey("").length), [edit, base] = JSON.parse(text);
    outbox.set(key, edit);
    known.set(key, base);
  }
  return sendOutbox();
}
function describeUnsent() {
  const frames = [...outbox.keys()].map(key => key.split("/")[1]);
  $("unsaved").hidden = !failure || !frames.length;
  $("unsaved").textContent = `${frames.length > 1 ? "Frames" : "Frame"} ${frames.join(", ")} ` +
    `${frames.length > 1 ? "are" : "is"} not saved: ${failure} This browser keeps your edit, and sends it again.`;
}
window.onstorage = event => {  // another tab has sent an edit of this one
  for (const [key, edit] of outbox) {
    const isSame = event.oldValue === JSON.stringify([edit, known.get(key)]);
    if (event.key !== storageKey(key) || event.newValue || !isSame) continue;
    outbox.delete(key);
    localStorage.removeItem(event.key);  // a retry may have kept it again before this event arrived
    setStatus("The new tab has saved your edits. Go on there, and close this one.");
  }
  describeUnsent();
};
window.onbeforeunload = event => { if (outbox.size) event.preventDefault(); };
