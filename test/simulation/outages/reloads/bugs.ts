/** Bugs for the `reloads` scenario. Each check and each mechanism of the renderer has at least one. */
import type { Bug } from '../task.ts';

const MACHINE = 'confd/reload/machine';
const SUSPECTS = 'confd/reload/suspects';
const DRIVER = 'confd/render/reload-driver';
const FILE_SET = 'confd/render/file-set';
const TARGET_FILE = 'confd/targets/target-file';

type Row = readonly [name: string, checker: string, faults: string, file: string, find: string, replace: string];

// biome-ignore format: A table.
const ROWS: readonly Row[] = [
  ['skips-check', 'unchecked', 'goodKeys', TARGET_FILE, '!isValid && this.#resource.checkCommand !== undefined', 'false'],
  ['reloads-unchecked', 'needless', 'twoKeyChanges,fullDisk,shared,top-level', MACHINE, '|| blockers.size > 0', ''],
  ['no-unchecked-marker', 'unchecked', 'killDuringChange,top-level', FILE_SET, 'await file.markUnchecked();', ';'],
  ['checks-while-reading', 'unchecked', 'twoKeyChanges,top-level', MACHINE, '!(isReading &&', '!(false &&'],
  ['restarts-during-check', 'unchecked', 'badTemplate,crash,slowCommands,top-level,exec_cmd', 'confd/reload/supervised-child', 'this.listener.mayRestart?.() === false', 'false'],
  ['no-template-fallback', 'report', 'goodKeys,badTemplate', MACHINE, '(candidates ?? []).filter(', '(candidates ?? []).slice(0, 1).filter('],
  ['outdated-fallback', 'progress', 'twoTemplateEdits', DRIVER, 'owner.withdrawOutdated()', '[]'],
  ['outage-skips-fallback', 'progress', 'editDuringOutage', MACHINE, 'due.find((each) => !hasTried(outage, [each])) ??', ''],
  ['keeps-stale-previous', 'progress', 'editDuringOutage,shared,no_rollback', TARGET_FILE, 'if (isStalePrevious)', 'if (false)'],
  ['probes-during-reload', 'report', 'twoKeyChanges,shared,max_parallel,exec_cmd', 'confd/render/pacing', '!ok && (this.#host.hasReloadedSince(probedMs) || this.#host.isOtherInstalling(this))', 'false'],
  ['no-rollback', 'progress', 'goodKeys,badKeys,shared', MACHINE, 'isRestored(each)', 'false'],
  ['no-bisection', 'progress', 'badKeys,shared', SUSPECTS, 'isSmall ? halve(batch) : [batch]', "[{ ...batch, kind: 'rejected' }]"],
  ['no-bisection-pause', 'pause', 'badKeys,shared', MACHINE, 'nowMs < state.pauseEndMs ?', 'false ?'],
  ['forgets-rejection', 'isolation', 'changeDuringRestart,shared', DRIVER, '(failure === undefined || hasDied)', 'false'],
  ['churn-ends-bisection', 'progress', 'churn,shared', SUSPECTS, 'return [changed, same];', 'return [same];'],
  ['changes-starve-bisection', 'progress', 'churn,shared', SUSPECTS, 'queue.find((batch) => findDueMs', 'queue.findLast((batch) => findDueMs'],
  ['shared-check-failure', 'progress', 'goodKeys,badKeys,shared,top-level', DRIVER, 'rejected.length > 1', 'false'],
  ['no-check-retry', 'progress', 'goodKeys,failingCommands', MACHINE, '|| findCheckRetryMs(check, policy) <= nowMs', ''],
  ['no-outage-retry', 'progress', 'goodKeys,failingCommands', MACHINE, 'retryMs: nowMs +', 'retryMs: Infinity +'],
  ['child-needs-valid-files', 'status', 'goodKeys,badKeys,kill,shared,exec_cmd', 'confd/render/resource-set', '&& this.isSettled &&', '&& this.isSettled && !this.failed &&'],
  ['keeps-abandoned-turn', 'abandoned', 'badKeys,kill,killDuringChange,max_parallel', FILE_SET, "(takesTurns && this.disk === 'pending')", 'false'],
  ['constant-backoff', 'retries', 'badKeys', 'confd/reload/backoff', 'minMs * 2 ** doublings', 'minMs'],
  ['no-outage-backoff', 'retries', 'badKeys', MACHINE, '&& nowMs < outage.retryMs', '&& false'],
  ['no-default-rollback', 'rejected', 'badKeys', 'confd/resources/template-resource', 'fields.rollback ?? action !== undefined', 'fields.rollback ?? false'],
  ['down-keeps-previous', 'newest', 'expiredValue', MACHINE, 'hasDied = false', 'hasDied = false, _ = (hasDied = true)'],
  ['down-keeps-correction-back', 'newest', 'badKeys,expiredValue', MACHINE, 'isNew && isCorrection', 'false'],
  ['down-gets-rejected-file', 'rejected', 'stopAfterRejection', MACHINE, '|| findBatch(each) !== undefined', ''],
  ['down-gets-rejected-value', 'rejected', 'stopAfterRejection', MACHINE, 'options.rollback && state.suspects.length > 0', 'false'],
  ['reboot-gets-rejected-file', 'rejected', 'stopAfterRejection', FILE_SET, 'rejection === undefined ||', 'true ||'],
  ['keeps-fatal-file', 'fatal', 'badKeys,fragile', 'confd/reload/service', 'ok || previous === undefined', 'true'],
  ['retries-fatal-file', 'fatal', 'badKeys,fragile', SUSPECTS, 'if (batch.failure.hasDied)', 'if (false)'],
  ['outage-never-rolls-back', 'rejected', 'badKeys,failingCommands', MACHINE, '% RETRIES_PER_ROLLBACK === 0', '=== 0'],
  ['restart-forgets-template', 'progress', 'restartAfterBadEdit', 'confd/render/accepted-templates', '&& isObject(sources)', '&& false'],
  ['no-reload-interval', 'interval', 'goodKeys,min_reload_interval', MACHINE, '&& hasIntervalPassed(state, pending, nowMs)', ''],
  ['reloads-on-reconcile', 'needless', 'goodKeys', TARGET_FILE, '(!current.inSync || current.reloadPending)', 'true'],
  ['restarts-child-twice', 'needless', 'goodKeys,crash,exec_cmd,min_reload_interval', 'confd/reload/supervised-child', 'this.hasRestarted = true;', ''],
  ['forgets-pending-reload', 'status', 'goodKeys,kill', TARGET_FILE, "await createMarker(dest, 'pending');", ';'],
  ['trusts-signals', 'status', 'goodKeys', 'confd/reload/service', 'confirming.length > 0 ||', 'true ||'],
  ['hides-failures', 'report', 'badKeys', FILE_SET, 'unit.failures.fail(stage, text);', ''],
];

export const RELOAD_BUGS: readonly Bug[] = ROWS.map(([name, checker, faults, file, find, replace]) => ({
  name,
  checker,
  scenario: 'reloads',
  faults: faults.split(','),
  patches: [{ file, find, replace }],
}));
