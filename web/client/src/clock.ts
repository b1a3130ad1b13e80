/** A smaller difference between the two clocks is rounding or drift. */
const minSleepMs = 50;

let lastOffsetMs = Date.now() - performance.now();
let sleptMs = 0;

/** Returns monotonic milliseconds that include the machine's sleep, during which `performance.now` can stand still. */
export function now(): number {
  const monotonicMs = performance.now();
  const offsetMs = Date.now() - monotonicMs;
  if (offsetMs - lastOffsetMs > minSleepMs) sleptMs += offsetMs - lastOffsetMs;
  lastOffsetMs = offsetMs;
  return monotonicMs + sleptMs;
}
