// The geometry of the shapes of regions.html.
const OVERLAP_SAMPLES = 100;  // along each side
const distance = (a, b) => Math.hypot(a[0] - b[0], a[1] - b[1]);

function centreOf({shape, handles}) {
  const points = shape === "circle" ? handles.slice(0, 1) : handles;
  return [0, 1].map(axis => points.reduce((sum, point) => sum + point[axis], 0) / points.length);
}
function boundsOf({shape, handles}) {  // the least and the greatest x and y
  const [a, b] = handles, corners = shape !== "circle" ? handles : [-1, 1].map(sign => a.map(v => v + sign * distance(a, b)));
  return [Math.min, Math.max].map(pick => [0, 1].map(i => pick(...corners.map(p => p[i]))));
}
function toPath({shape, handles}, isOpen) {
  const path = new Path2D(), [a, b] = handles;
  if (shape === "rectangle") path.rect(...a, b[0] - a[0], b[1] - a[1]);
  else if (shape === "circle") path.arc(...a, distance(a, b), 0, 2 * Math.PI);
  else handles.forEach(point => path.lineTo(...point));
  if (!isOpen) path.closePath();
  return path;
}
function contains(region, point) {
  context.resetTransform();
  return context.isPointInPath(toPath(region), ...point, "evenodd");
}
const sidesOf = ([low, high]) => high.map((value, i) => Math.max(value - low[i], 0));
const intersect = (a, b) => [Math.max, Math.min].map((pick, end) => [0, 1].map(i => pick(a[end][i], b[end][i])));
function measureShared(regions, bounds) {  // the area within the bounds that all of the regions cover
  const [width, height] = sidesOf(bounds), paths = regions.map(region => toPath(region));
  if (!width || !height) return 0;
  let count = 0;
  context.resetTransform();
  for (let row = .5; row < OVERLAP_SAMPLES; row++) {
    for (let column = .5; column < OVERLAP_SAMPLES; column++) {
      const x = bounds[0][0] + column * width / OVERLAP_SAMPLES, y = bounds[0][1] + row * height / OVERLAP_SAMPLES;
      count += paths.every(path => context.isPointInPath(path, x, y, "evenodd"));
    }
  }
  return count * width * height / OVERLAP_SAMPLES ** 2;
}
const boundsInFrame = region => intersect(boundsOf(region), [[0, 0], state.size]);
const areaOf = region => measureShared([region], boundsInFrame(region));
const isTooSmall = region =>  // for the file
  Math.min(...sidesOf(boundsInFrame(region))) < state.min_side || areaOf(region) < state.min_side ** 2;
function liesIn(zone, arena) {  // wholly or in part
  const shared = measureShared([zone, arena], intersect(boundsInFrame(zone), boundsInFrame(arena)));
  return shared > 0 && shared > state.max_overlap * Math.min(areaOf(zone), areaOf(arena));
}
