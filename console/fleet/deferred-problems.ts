/** Feeds the problems whose code is excluded from the initial bundle: all but those of the store itself. */
import { effect } from '@preact/signals';
import { areDeferredProblemsLoaded, deferredWarning, findingsWarning } from './coverage.ts';
import { explainUnknownEnrollments, findEnrollmentProblems } from './enrollment.ts';
import { deferredProblems } from './problems.ts';
import { recordProblems } from './record-problems.ts';
import { areRolloutsKnown, watchRollouts } from './rollouts.ts';
import { isTrafficLoading, watchTraffic } from './traffic.ts';
import { trafficWarning } from './traffic-problems.ts';

export function watchDeferredProblems(): () => void {
  const stopRollouts = watchRollouts();
  const stopTraffic = watchTraffic();
  const stopEffect = effect(() => {
    const found = [...recordProblems.value, ...findEnrollmentProblems()];
    if (found.length + deferredProblems.peek().length > 0) deferredProblems.value = found;
    deferredWarning.value = explainUnknownEnrollments();
    findingsWarning.value = trafficWarning.value;
    areDeferredProblemsLoaded.value = areRolloutsKnown.value && !isTrafficLoading.value;
  });
  return () => {
    stopEffect();
    stopTraffic();
    stopRollouts();
  };
}
