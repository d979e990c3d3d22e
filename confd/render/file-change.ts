/**
 * Updates a set of related files atomically. If a check rejects the output of new template versions, immediately falls
 * back to the last accepted versions.
 */
import type { FailureStage } from '../events.ts';
import { CheckError } from '../targets/file-check.ts';
import type { RenderUnit, Step } from './render-unit.ts';

export interface ChangeOptions {
  /** Runs a task within the concurrency limit. */
  run<T>(task: () => Promise<T>): Promise<T>;
  /** Aborts the checks. */
  readonly signal: AbortSignal;
  /** Whether the resource currently blocks changes to its files. */
  readonly isBlocked: () => boolean;
  /** Waits until the service is not reloading. Must be called within {@link run}. */
  awaitReload(): Promise<void>;
  /** Checks all files in place. Resolves with the error on failure. */
  check(steps: readonly Step[]): Promise<CheckError | undefined>;
}

type UnitErrors = Map<RenderUnit, unknown>;
type Steps = readonly { readonly unit: RenderUnit; readonly step: Step }[];

/** Writes each target's latest output to its file. Failures are reported in the target's status. */
export async function changeFiles(units: readonly RenderUnit[], options: ChangeOptions): Promise<void> {
  const errors = await tryChange(units, options);
  if (errors === undefined) return;
  const [error, ...others] = errors.values();
  const isRejected = error instanceof CheckError && others.every((other) => other instanceof CheckError);
  if (isRejected && fallBackToAccepted(units, 'check', error) && (await tryChange(units, options)) === undefined)
    return;
  for (const unit of units) unit.discardOutput(errors.get(unit));
}

/**
 * Replaces the output of new template versions with that of the last accepted versions. Returns false if no fallback is
 * available.
 */
export function fallBackToAccepted(units: readonly RenderUnit[], stage: FailureStage, error: unknown): boolean {
  const outputs = units.map((unit) => (unit.isBlocked ? 'none' : unit.wanted.acceptedOutputComparison));
  if (outputs.includes('none') || !outputs.includes('other')) return false;
  for (const { wanted } of units) wanted.fallBackToAccepted(stage, error);
  return true;
}

/** Resolves with undefined on success, or with the errors of the units that prevented the change. */
async function tryChange(units: readonly RenderUnit[], options: ChangeOptions): Promise<UnitErrors | undefined> {
  const errors: UnitErrors = new Map();
  const isRisky = units.some(({ wanted }) => wanted.acceptedOutputComparison === 'other');
  const staged = await Promise.all(
    units.map((unit) =>
      options.run(() => unit.stage(isRisky, options.signal)).catch((error: unknown) => void errors.set(unit, error)),
    ),
  );
  const steps = units.flatMap((unit, index) => {
    const step = staged[index];
    return step === undefined ? [] : [{ unit, step }];
  });
  if (errors.size === 0 && steps.length > 0) await options.run(() => options.awaitReload());
  const isBlocked = options.isBlocked() || units.some((unit) => unit.isBlocked);
  if (errors.size === 0 && !isBlocked) await writeAndCheck(steps, options, errors);
  if (errors.size === 0 && !isBlocked) {
    await Promise.all(steps.map(({ unit, step }) => unit.settle(step)));
    return undefined;
  }
  for (const { unit, step } of steps) await unit.drop(step);
  return errors;
}

/** Writes the files and checks them in place. Records failures in `errors`. */
async function writeAndCheck(steps: Steps, options: ChangeOptions, errors: UnitErrors): Promise<void> {
  for (const { unit, step } of steps) {
    try {
      await unit.write(step);
    } catch (error) {
      errors.set(unit, error);
      return;
    }
  }
  const error = await options.run(() => options.check(steps.map(({ step }) => step)));
  if (error !== undefined) for (const { unit } of steps) errors.set(unit, error);
}
