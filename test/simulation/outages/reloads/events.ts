/** The changes and faults of a run. Each resolves once it has ended. */
import type { Prng } from '../../../../core/util/prng.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import type { Journal } from '../journal.ts';
import { nowMs } from '../platform/scheduler.ts';
import type { Host } from './host.ts';
import { isChild, listBadQualities, pick, type Quality, type ResourceSpec, SINGLE_ITEM } from './layout.ts';
import type { KeyChange, Operator } from './operator.ts';
import type { CommandFault } from './service.ts';

export interface ReloadContext {
  readonly resources: readonly ResourceSpec[];
  readonly hosts: readonly Host[];
  readonly operator: Operator;
  readonly prng: Prng;
  readonly journal: Journal;
}

type ReloadEvent = (context: ReloadContext) => void | Promise<void>;

const ITEMS = [SINGLE_ITEM, 'b', 'c'];
const FAULT_MS = { min: 1_000, max: 40_000 };
/** Lasts longer than a valid change may take. */
const CHURN = { changes: 70, intervalMs: 5_000 };
const DOWNTIME_MS_MAX = 400_000;
const OVERLAP_MS_MAX = 800;
const churning = new WeakSet<Operator>();
/** A change to one file takes about ten steps. */
const STEPS_UNTIL_KILL_MAX = 25;

function pickBadQuality(prng: Prng, resource: ResourceSpec): Quality {
  const qualities = listBadQualities(resource);
  return qualities.length === 0 ? 'good' : pick(prng, qualities);
}

/** Changes one or more resources in one transaction. With `isBad`, one of them gets a bad value. */
function changeKeys({ resources, operator, prng }: ReloadContext, isBad: boolean): Promise<void> {
  const first = pick(prng, resources);
  const changed = resources.filter((resource) => resource === first || prng.int(3) === 0);
  return operator.changeKeys(
    changed.map((resource): KeyChange => {
      const item = resource.shape === 'for_each' ? pick(prng, ITEMS) : SINGLE_ITEM;
      if (isBad && resource === first) return { resource, item, quality: pickBadQuality(prng, resource) };
      return { resource, item, quality: item !== SINGLE_ITEM && prng.int(3) === 0 ? undefined : 'good' };
    }),
  );
}

/** Changes every resource faster than a failed reload can be bisected. One of them gets only bad values. */
async function churn({ resources, operator, prng }: ReloadContext): Promise<void> {
  const bad = pick(prng, resources);
  const quality = pickBadQuality(prng, bad);
  for (let count = 0; count < CHURN.changes; count++) {
    await operator.changeKeys(
      resources.map((resource) => ({ resource, item: SINGLE_ITEM, quality: resource === bad ? quality : 'good' })),
    );
    await sleep(CHURN.intervalMs);
  }
}

async function during({ prng, journal }: ReloadContext, text: string, set: (isOn: boolean) => void): Promise<void> {
  journal.note('fault', text);
  set(true);
  await sleep(FAULT_MS.min + prng.int(FAULT_MS.max));
  set(false);
  journal.note('fault', `ended: ${text}`);
}

function breakCommands(context: ReloadContext, fault: CommandFault): Promise<void> {
  const host = pick(context.prng, context.hosts);
  const service = pick(context.prng, host.services);
  return during(context, `the commands of ${service.spec.name} on ${host.ip} are ${fault}`, (isOn) => {
    service.fault = isOn ? fault : undefined;
  });
}

/** Stops the resource's service on one host, unless the renderer supervises it. */
function stopService({ hosts, prng }: ReloadContext, resource: ResourceSpec, obsoleteValues?: string[]): Host {
  const host = pick(prng, hosts);
  const service = host.findService(resource);
  // Exception: whether a service has died of a reload or was stopped during it cannot be told apart.
  if (!isChild(service.spec) && !service.isPending) service.stop(prng.int(DOWNTIME_MS_MAX), obsoleteValues);
  return host;
}

export const EVENTS: Readonly<Record<string, ReloadEvent>> = {
  goodKeys: (context) => changeKeys(context, false),
  badKeys: (context) => changeKeys(context, true),
  goodTemplate: ({ resources, operator, prng }) => operator.editTemplate(pick(prng, resources), 'good'),
  badTemplate({ resources, operator, prng }) {
    const resource = pick(prng, resources);
    operator.editTemplate(resource, prng.int(3) === 0 ? 'unparsable' : pickBadQuality(prng, resource));
  },
  async churn(context) {
    // Once per run is enough.
    if (churning.has(context.operator)) return;
    churning.add(context.operator);
    await churn(context);
  },
  /** The second change arrives while the first is being loaded. */
  async twoKeyChanges(context) {
    await changeKeys(context, false);
    await sleep(context.prng.int(OVERLAP_MS_MAX));
    await changeKeys(context, true);
  },
  async twoTemplateEdits({ resources, operator, prng }) {
    const resource = pick(prng, resources);
    operator.editTemplate(resource, 'good');
    await sleep(prng.int(OVERLAP_MS_MAX));
    operator.editTemplate(resource, pickBadQuality(prng, resource));
  },
  /** Bad values are followed by a bad edit, and are then corrected one at a time. */
  async editDuringOutage({ resources, operator, prng }) {
    const edited = pick(prng, resources);
    const affected = [...new Set([edited, ...resources.filter(({ service }) => service === edited.service)])];
    const item = SINGLE_ITEM;
    await operator.changeKeys(
      affected.map((resource) => ({ resource, item, quality: pickBadQuality(prng, resource) })),
    );
    await sleep(prng.int(FAULT_MS.max));
    operator.editTemplate(edited, pickBadQuality(prng, edited));
    for (const resource of affected) {
      await sleep(prng.int(FAULT_MS.max));
      await operator.changeKeys([{ resource, item, quality: 'good' }]);
    }
  },
  /** The next renderer may be unable to render the files that the killed one was changing. */
  async killDuringChange({ resources, hosts, operator, prng }) {
    const resource = pick(prng, resources);
    pick(prng, hosts).stepsUntilKill = prng.int(STEPS_UNTIL_KILL_MAX);
    if (prng.int(2) === 0) operator.editTemplate(resource, pickBadQuality(prng, resource));
    else await operator.changeKeys([{ resource, item: SINGLE_ITEM, quality: 'good' }]);
    await sleep(OVERLAP_MS_MAX);
    if (prng.int(2) === 0) operator.editTemplate(resource, 'unparsable');
  },
  /** The next renderer finds a bad value that has been rolled back, and a valid change. */
  async changeDuringRestart({ resources, hosts, operator, prng }) {
    const [bad, good] = [pick(prng, resources), pick(prng, resources)];
    await operator.changeKeys([{ resource: bad, item: SINGLE_ITEM, quality: pickBadQuality(prng, bad) }]);
    await sleep(prng.int(FAULT_MS.max));
    pick(prng, hosts).kill();
    await operator.changeKeys([{ resource: good, item: SINGLE_ITEM, quality: 'good' }]);
  },
  /** A key changes after the renderer has restarted with a template that it had refused. */
  async restartAfterBadEdit({ resources, hosts, operator, prng }) {
    const resource = pick(prng, resources);
    operator.editTemplate(resource, prng.int(3) === 0 ? 'unparsable' : pickBadQuality(prng, resource));
    await sleep(prng.int(FAULT_MS.max));
    pick(prng, hosts).kill();
    await operator.changeKeys([{ resource, item: SINGLE_ITEM, quality: 'good' }]);
  },
  serviceStop: (context) => void stopService(context, pick(context.prng, context.resources)),
  /** A rejected value is followed by a stop of the service, and perhaps by an edit that changes its file again. */
  async stopAfterRejection(context) {
    const { resources, operator, prng } = context;
    const resource = pick(prng, resources);
    await operator.changeKeys([{ resource, item: SINGLE_ITEM, quality: pickBadQuality(prng, resource) }]);
    await sleep(FAULT_MS.max);
    const host = stopService(context, resource);
    if (prng.int(2) === 0) host.kill();
    if (prng.int(2) === 0) operator.editTemplate(resource, 'good');
  },
  /** The renderer starts before the service. */
  reboot: (context) => stopService(context, pick(context.prng, context.resources)).kill(),
  /** The service stops, and cannot start without a new value. */
  async expiredValue(context) {
    const { resources, operator, prng } = context;
    const resource = pick(prng, resources);
    const versions = resource.takesTurns ? [] : operator.desired.get(resource)!.items.get(SINGLE_ITEM)!;
    stopService(
      context,
      resource,
      versions.map(({ text }) => text!),
    );
    await operator.changeKeys([{ resource, item: SINGLE_ITEM, quality: 'good' }]);
  },
  crash({ hosts, prng }) {
    const host = pick(prng, hosts);
    host.disturbedMs = nowMs();
    pick(prng, host.services).crash();
  },
  resourceEdit({ resources, hosts, prng }) {
    pick(prng, hosts).editResource(pick(prng, resources));
  },
  slowCommands: (context) => breakCommands(context, 'slow'),
  failingCommands: (context) => breakCommands(context, 'failing'),
  hangingCommands: (context) => breakCommands(context, 'hanging'),
  fullDisk(context) {
    const host = pick(context.prng, context.hosts);
    return during(context, `the disk of ${host.ip} is full`, (isOn) => {
      host.isDiskFull = isOn;
    });
  },
  kill({ hosts, prng }) {
    pick(prng, hosts).stepsUntilKill = prng.int(STEPS_UNTIL_KILL_MAX);
  },
};
