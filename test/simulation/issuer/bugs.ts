/** Bugs that are planted in the compiled product at load time, to prove that the checks detect them. */
import type { Patch } from '../cluster/patch-loader.ts';
import type { Plan } from './scenario.ts';
import { HOUR_MS, MINUTE_MS } from './system/time.ts';

export interface Bug {
  readonly name: string;
  readonly patches: readonly Patch[];
  /** Overrides the seed's plan, so that the bug shows within the first few seeds. */
  readonly plan: Partial<Plan>;
  /** The check that must detect the bug. */
  readonly checker: string;
}

const SHORT = { lifetimeMs: 5 * MINUTE_MS, hasLimits: false, hasHook: false, flood: undefined } as const;
const LIMITED = { lifetimeMs: 160 * HOUR_MS, hasLimits: true, hasHook: false, faults: [], flood: undefined } as const;
const HOOKED = { ...SHORT, lifetimeMs: HOUR_MS, hasHook: true, faults: [] } as const;

const inIssuer = (file: string, find: string, replace: string): Patch => ({
  file: `confd/routes/issuer/${file}`,
  find,
  replace,
});
const inReplica = (find: string, replace: string): Patch => ({
  file: 'confd/routes/certificates/replica',
  find,
  replace,
});

/** Applies to every run. It saves time, and keeps the periodic rounds from hiding a missing wake-up. */
export const RARE_IDLE_ROUNDS = inIssuer('driver', 'IDLE_MS_MAX = 600_000', 'IDLE_MS_MAX = 86_400_000');

export const BUGS: readonly Bug[] = [
  {
    name: 'orders-outside-domains',
    patches: [inIssuer('view', ' && isInDomains(host, domains)', '')],
    plan: SHORT,
    checker: 'names',
  },
  { name: 'orders-wildcards', patches: [inIssuer('view', '!isWildcard(host) && ', '')], plan: SHORT, checker: 'names' },
  {
    name: 'ignores-imports',
    patches: [inIssuer('issuer', ' && !isCovered(round, external)', '')],
    plan: { ...SHORT, faults: ['importCertificate'] },
    checker: 'names',
  },
  {
    name: 'ignores-domain-limit',
    patches: [inIssuer('order', "['domain', 'host']", "['host']")],
    plan: { ...LIMITED, flood: { services: 1, isReachable: true } },
    checker: 'limits',
  },
  {
    name: 'ignores-order-limit',
    patches: [inIssuer('admission', "['orders', 'failures']", "['failures']")],
    plan: { ...LIMITED, skipsCheck: true, flood: { services: 1, isReachable: false } },
    checker: 'limits',
  },
  {
    name: 'ignores-name-limit',
    patches: [inIssuer('order', "isRenewal ? ['host']", 'isRenewal ? []')],
    plan: { ...LIMITED, hasRenewalInfo: true, faults: ['revoke'] },
    checker: 'limits',
  },
  {
    name: 'ignores-retry-after',
    patches: [inIssuer('attempt', 'retryAtMs: nowMs + retryAfterMs', 'retryAtMs: 0')],
    plan: { ...LIMITED, faults: ['limitRate'] },
    checker: 'retry-after',
  },
  {
    name: 'forgets-pause',
    patches: [inIssuer('issuer', 'savePauses(round, this.#connection.pauses);', '')],
    plan: { ...SHORT, lifetimeMs: HOUR_MS, renderers: 3, faults: ['stopAuthority', 'usurp'] },
    checker: 'retry-after',
  },
  {
    name: 'creates-in-parallel',
    patches: [inIssuer('order', '!open.some(isUnsaved)', 'true'), inIssuer('issuer', '!open.some(isStarting)', 'true')],
    plan: { ...SHORT, faults: ['kill'] },
    checker: 'waste',
  },
  {
    name: 'does-not-resume',
    patches: [inIssuer('host-state', 'new Attempt(orderId);', "new Attempt(orderId, { kind: 'failed', reason: '' });")],
    plan: { ...SHORT, faults: ['kill'] },
    checker: 'waste',
  },
  {
    name: 'renews-after-expiry',
    patches: [inIssuer('renewal', 'chooseRenewalTime(current, advice.window, phase)', 'current.validToMs')],
    plan: { ...SHORT, faults: [] },
    checker: 'renewal',
  },
  {
    name: 'ignores-renew-now',
    patches: [inIssuer('renewal', 'advice.window, phase', 'undefined, phase')],
    plan: { ...LIMITED, hasRenewalInfo: true, faults: ['revoke'] },
    checker: 'renewal',
  },
  {
    name: 'waits-by-local-clock',
    patches: [inIssuer('driver', ': performance.now())', ': Date.now())')],
    plan: { ...SHORT, renderers: 1, faults: ['setClock', 'kill', 'stopAuthority'] },
    checker: 'renewal',
  },
  {
    name: 'shares-nothing',
    patches: [inIssuer('budget', 'SHARE_FACTOR = 4', 'SHARE_FACTOR = 1000')],
    plan: { ...LIMITED, flood: { services: 1, isReachable: true } },
    checker: 'fairness',
  },
  {
    name: 'lets-faster-hosts-overtake',
    patches: [inIssuer('admission', 'budget.claim(limits, state);', '')],
    plan: { ...LIMITED, skipsCheck: false, flood: { services: 6, isReachable: true } },
    checker: 'fairness',
  },
  {
    name: 'validates-too-early',
    patches: [inIssuer('txt-state', "? 'presented' :", "? 'visible' :")],
    plan: HOOKED,
    checker: 'dns',
  },
  {
    name: 'shares-a-txt-name',
    patches: [inIssuer('dns-challenges', 'other.holdsName && ', 'false && ')],
    plan: HOOKED,
    checker: 'dns',
  },
  {
    name: 'overtakes-an-orphaned-hook',
    patches: [
      inIssuer('txt-state', 'ageMs >= HOOK_TIMEOUT_MS', 'true'),
      inIssuer('txt-state', ' + HOOK_TIMEOUT_MS', ''),
    ],
    plan: { ...HOOKED, faults: ['kill', 'slowHook'] },
    checker: 'dns',
  },
  {
    name: 'forgets-a-failed-cleanup',
    patches: [inIssuer('txt-state', '++this.#failedCleanups === CLEANUP_ATTEMPTS_MAX', 'true')],
    plan: { ...HOOKED, faults: ['failHook', 'killHook'] },
    checker: 'dns',
  },
  {
    name: 'trusts-the-store',
    patches: [inReplica('mergeRecords(before ?? record, record)', 'record')],
    plan: { ...SHORT, faults: ['replay', 'restore'] },
    checker: 'retention',
  },
  {
    name: 'expires-by-local-clock',
    patches: [inReplica('Math.min(nowMs, this.#findConfirmedTime())', 'nowMs')],
    plan: { ...SHORT, faults: ['setClock', 'redeploy', 'wipe'] },
    checker: 'retention',
  },
  {
    name: 'reorders-after-wipe',
    patches: [inReplica('this.#kept.get(path) ?? this.#stored.get(path)?.record', 'this.#stored.get(path)?.record')],
    plan: { ...SHORT, faults: ['wipe'] },
    checker: 'duplicates',
  },
  {
    name: 'repairs-forever',
    patches: [inReplica('this.#keep(record) === serialize(record)', '!this.#keep(record)')],
    plan: SHORT,
    checker: 'load',
  },
  {
    name: 'connects-forever',
    patches: [inIssuer('connection', 'nowMs + CONNECTION_MS', 'nowMs')],
    plan: SHORT,
    checker: 'load',
  },
];
