/** A smaller difference between the two clocks is rounding or drift. */
const minSleepMs = 50;

let lastOffsetMs = Date.now() - monotonicNow();
let sleptMs = 0;

/** Returns monotonic milliseconds that include the machine's sleep, during which `performance.now` can stand still. */
export function now(): number {
  const monotonicMs = monotonicNow();
  const offsetMs = Date.now() - monotonicMs;
  if (offsetMs - lastOffsetMs > minSleepMs) sleptMs += offsetMs - lastOffsetMs;
  lastOffsetMs = offsetMs;
  return monotonicMs + sleptMs;
}

/** Returns the milliseconds for timeouts and intervals. Unlike `now`, it can stand still while the machine sleeps. */
export function monotonicNow(): number {
  return performance.now();
}
