/** A large body is decoded in steps: the host sets a step size, and calls `resumeIntake` for as long as it gets PAUSED. */

/** Input bytes of one step; 0: no pauses. */
let stepBytes: usize = 0;

export function setIntakeStep(bytes: u32): void {
  stepBytes = bytes;
}

export function isStepped(): bool {
  return stepBytes != 0;
}

/** Where a step that begins at `p` stops. An element or a series is never divided. */
export function stepEnd(p: usize, end: usize): usize {
  return stepBytes == 0 || end - p <= stepBytes ? end : p + stepBytes;
}
