"use strict";
// Maps the seconds of a rollout to positions on the time axis. A "fold" is a period that is drawn narrow, because no
// node may start in it and none is in progress. Without folds, a position equals its time.
function timeScale(rows, end) {
  const SHORTEST_FOLD = 1800;
  const gaps = (periods) => {
    const found = [];
    let free = 0;
    for (const [since, until] of [...periods, [end, end]].sort((a, b) => a[0] - b[0])) {
      if (since > free && free < end) found.push([free, since]);
      free = Math.max(free, until);
    }
    return found;
  };
  const open = [...new Set(rows.map((row) => row.closed))].flatMap(gaps);
  const busy = rows.flatMap((row) =>
    row.says.flatMap(([since, status], k) => (status === "in_progress" ? [[since, row.says[k + 1]?.[0] ?? end]] : [])),
  );
  const folds = rows.length ? gaps([...open, ...busy]).filter(([a, b]) => b - a > SHORTEST_FOLD) : [];
  const rest = folds.reduce((left, [a, b]) => left - (b - a), end);
  const width = Math.max(5, rest * Math.min(0.04, 0.25 / folds.length));

  const times = [0],
    positions = [0];
  for (const [since, until] of folds) {
    const start = positions.at(-1) + since - times.at(-1);
    positions.push(start, start + Math.min(width, until - since));
    times.push(since, until);
  }
  const convert = (source, target) => (value) => {
    const i = source.findLastIndex((each) => each <= value);
    if (i < 0) return value;
    const slope = i + 1 < source.length ? (target[i + 1] - target[i]) / (source[i + 1] - source[i]) : 1;
    return target[i] + (value - source[i]) * slope;
  };
  const position = convert(times, positions);
  return { folds, position, time: convert(positions, times), end: position(end) * 1.01 };
}
