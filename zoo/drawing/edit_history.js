// The edits of all frames. They are in the tab's storage, so a reload keeps them.
class EditHistory {
  static MAX_STEPS = 100;  // of a frame; the storage has only a few megabytes
  #key = `edits ${location.pathname}`;  // each run of the command has a path of its own
  #stored = JSON.parse(sessionStorage.getItem(this.#key)) ?? {frames: {}, settings: {}};

  // Each step maps the indices of all landmarks that have been moved so far to their places.
  #of(frame) { return this.#stored.frames[frame] ?? {steps: [{}], position: 0}; }
  #write() { sessionStorage.setItem(this.#key, JSON.stringify(this.#stored)); }

  get settings() { return this.#stored.settings; }
  set settings(values) { this.#stored.settings = values; this.#write(); }

  moved(frame) {
    const {steps, position} = this.#of(frame);
    return steps[position];
  }
  record(frame, moved, continuesLast) {
    const {steps, position} = this.#of(frame);
    const kept = [...steps.slice(0, continuesLast ? position : position + 1), moved].slice(-EditHistory.MAX_STEPS);
    this.#stored.frames[frame] = {steps: kept, position: kept.length - 1};
    this.#write();
  }
  // The direction is -1 to undo, and 1 to redo.
  canStep(frame, direction) {
    const {steps, position} = this.#of(frame);
    return position + direction in steps;
  }
  step(frame, direction) {
    if (!this.canStep(frame, direction)) return;
    this.#of(frame).position += direction;
    this.#write();
  }
}
