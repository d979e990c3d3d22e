/** Runs the phases for one fleet, inside the namespaces that `command.ts` creates. Prints the outcomes as JSON. */
import { PHASES, type PhaseOutcome } from './phases.ts';
import type { FleetPlan } from './plan.ts';
import { Testbed } from './testbed.ts';

export interface FleetJob {
  readonly plan: FleetPlan;
  readonly phases: readonly string[];
  /** The minimum measurement window for each phase. */
  readonly windowsMs: readonly number[];
  readonly isVerbose: boolean;
}

const { plan, phases, windowsMs, isVerbose } = JSON.parse(process.argv[2]!) as FleetJob;
const testbed = await Testbed.start(plan);
const outcomes: PhaseOutcome[] = [];
for (const [index, phase] of phases.entries()) {
  console.error(`${plan.agents} agents: ${phase}`);
  outcomes.push(await PHASES[phase]!(testbed, windowsMs[index]!));
  const [warnings = []] = await testbed.shards.broadcast('takeWarnings');
  const stallMs = Math.max(...(await testbed.shards.broadcast('takeStallMs')));
  console.error(`  the agents' processes stalled for up to ${(stallMs / 1_000).toFixed(1)} s`);
  if (!isVerbose) continue;
  console.error(`  ${JSON.stringify(outcomes.at(-1))}`);
  for (const [text, count] of warnings) console.error(`  ${count}x ${text}`);
}
await testbed.stop();
console.log(JSON.stringify(outcomes));
