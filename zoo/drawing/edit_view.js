// The part of a picture that a canvas shows. Places are in fractions of the picture's sides, and
// pixels are those of the window.
class ZoomedView {
  static MIN_SHOWN_PX = 24;  // of the picture, along the longer side of the canvas
  left = 0; top = 0; size = 1;

  constructor(canvas) { this.canvas = canvas; }

  get box() { return [this.left, this.top, this.size]; }
  set box([left, top, size]) { [this.left, this.top, this.size] = [clamp(left, 1 - size), clamp(top, 1 - size), size]; }

  toPixels([x, y]) {
    const {left, top, width, height} = this.canvas.getBoundingClientRect();
    return [left + (x - this.left) / this.size * width, top + (y - this.top) / this.size * height];
  }
  toShift([right, down]) {
    const {width, height} = this.canvas.getBoundingClientRect();
    return [right / width * this.size, down / height * this.size];
  }
  toPlace([x, y]) {
    const {left, top} = this.canvas.getBoundingClientRect(), shift = this.toShift([x - left, y - top]);
    return [this.left + shift[0], this.top + shift[1]];
  }
  // The place stays where it is on the canvas.
  zoom(factor, [x, y]) {
    const smallest = ZoomedView.MIN_SHOWN_PX / Math.max(this.image.width, this.image.height);
    const size = Math.min(Math.max(this.size / factor, smallest), 1), ratio = size / this.size;
    this.box = [x - (x - this.left) * ratio, y - (y - this.top) * ratio, size];
  }
  contains([x, y]) {
    return [x - this.left, y - this.top].every(offset => offset >= 0 && offset <= this.size);
  }
  reveal(place) {
    if (!this.contains(place)) this.box = [place[0] - this.size / 2, place[1] - this.size / 2, this.size];
  }
  // Return a context that has the picture, and draws in pixels of the window.
  paint() {
    const {canvas, image, size} = this, box = canvas.getBoundingClientRect();
    canvas.width = Math.round(box.width * devicePixelRatio);
    canvas.height = Math.round(box.height * devicePixelRatio);
    const context = canvas.getContext("2d");
    context.imageSmoothingQuality = "high";
    context.drawImage(image, this.left * image.width, this.top * image.height,
      size * image.width, size * image.height, 0, 0, canvas.width, canvas.height);
    context.scale(devicePixelRatio, devicePixelRatio);
    context.translate(-box.left, -box.top);
    return context;
  }
}
