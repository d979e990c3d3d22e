import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { formatEnvelope } from '../../../model/certificates/records.ts';
import { type EventKind, isProblemEvent, isRoutineEvent, isUserEvent } from '../../../model/events/event.ts';
import { type TimelineLimits, TimelineReader } from '../../../model/events/reader.ts';
import { buildTimeline } from '../../../model/events/timeline.ts';
import { DEFAULT_ROOTS } from '../../../model/fleet/records.ts';
import { formatGroupPrefix, formatRecord, SECTIONS } from '../../../model/rollouts/records.ts';
import type { ServiceState } from '../../../model/services/instance.ts';
import { scaleRuns } from '../../support/tier.ts';
import { buildInstanceKeys, buildProcessKeys } from '../fleet/keys.ts';
import { AGENT, ANN, describeAll, EXPIRY, MemoryHistory } from './history.ts';

const LIMITS = { scanned: 1_000, records: 1_000, bytes: 1_000_000 };
const WEB = 'web/a:web:80';
const OVERRIDE = `/_roster/overrides/${WEB}`;
const FAILURE = `/_roster/failures/${WEB}`;

/** The keys of both layouts. Without `state`, they are deleted. */
const instance = (state?: ServiceState, name = 'web', node = 'a') => ({
  [`/services/${name}/${node}:${name}:80`]: undefined,
  [`/catalog/${name}/${node}:${name}:80`]: undefined,
  ...(state && buildInstanceKeys(name, node, { state, routes: [`${name}.test`] })),
});
const failure = (output: string, fields: object = {}) =>
  JSON.stringify({ since: 'now', address: '10.0.0.1:80', agent: 'a', checks: [{ check: 'tcp', output }], ...fields });
const release = (fields: object = {}) =>
  JSON.stringify({ message: 'm', by: 'ann', at: '2027-01-01T00:00:00Z', on: 0, values: { pool: 'secret' }, ...fields });
const halt = (prefix: string) => ({
  [`${formatGroupPrefix({ prefix, group: 'g' })}${SECTIONS.halts}t`]: formatRecord({
    id: '1',
    instance: 'web-1',
    change: { track: 't', id: 'd', releases: {}, stamps: {}, revision: 1 },
    reason: 'exited with status 1',
  }),
});
const describeHistory = (history: MemoryHistory) => describeAll(buildTimeline(history.changes, DEFAULT_ROOTS));
const read = (history: MemoryHistory, service?: string, limits: TimelineLimits = LIMITS) =>
  new TimelineReader(history, { service, roots: DEFAULT_ROOTS, limits }).read(2, history.revision);

describe('instances', () => {
  type State = 'absent' | 'up' | 'failing' | 'drained';
  type Step = [keys: Record<string, string | undefined>, by?: object];
  /** Agents write the steps of an `unordered` action in either order. */
  const ACTIONS: { from: State; to: State; kind: EventKind; steps: Step[]; unordered?: true }[] = [
    {
      from: 'absent',
      to: 'up',
      kind: 'instance-registered',
      steps: [[instance('up')], [{ [FAILURE]: undefined }]],
      unordered: true,
    },
    {
      from: 'up',
      to: 'failing',
      kind: 'instance-unhealthy',
      steps: [[instance('failing')], [{ [FAILURE]: failure('refused') }]],
      unordered: true,
    },
    {
      from: 'failing',
      to: 'up',
      kind: 'instance-recovered',
      steps: [[instance('up')], [{ [FAILURE]: undefined }]],
      unordered: true,
    },
    { from: 'up', to: 'absent', kind: 'instance-stopped', steps: [[instance('draining')], [instance()]] },
    { from: 'up', to: 'absent', kind: 'instance-expired', steps: [[instance(), EXPIRY]] },
    {
      from: 'up',
      to: 'absent',
      kind: 'instance-crashed',
      steps: [[instance()], [{ [FAILURE]: failure('exited', { exited: true }) }]],
      unordered: true,
    },
    {
      from: 'up',
      to: 'drained',
      kind: 'drained',
      steps: [[{ [OVERRIDE]: '{"state":"draining"}' }, ANN], [instance('draining')]],
    },
    { from: 'drained', to: 'up', kind: 'resumed', steps: [[{ [OVERRIDE]: undefined }, ANN], [instance('up')]] },
  ];

  it('have one event for each action, in any layout, and whether the history is read at once or followed', async () => {
    const layouts = fc.constantFrom('', '/services/', '/catalog/');
    const choices = fc.array(fc.tuple(fc.nat(), fc.boolean()), { maxLength: 15 });
    const property = fc.asyncProperty(layouts, choices, async (omitted, picks) => {
      const history = new MemoryHistory();
      const follower = new TimelineReader(history, { roots: DEFAULT_ROOTS, limits: LIMITS });
      const expected: EventKind[] = [];
      let state: State = 'absent';
      for (const [pick, isReversed] of picks) {
        const possible = ACTIONS.filter(({ from }) => from === state);
        const action: (typeof ACTIONS)[number] = possible[pick % possible.length]!;
        for (const [keys, by] of action.unordered && isReversed ? action.steps.toReversed() : action.steps) {
          history.write(
            Object.fromEntries(Object.entries(keys).filter(([key]) => !omitted || !key.startsWith(omitted))),
            by,
          );
          await follower.read(history.revision, history.revision);
        }
        history.wait(10_000);
        expected.push(action.kind);
        state = action.to;
      }
      const { events } = await read(history);
      expect(events.map(({ kind }) => kind)).toEqual(expected);
      expect((await follower.read(history.revision + 1, history.revision)).events).toEqual(events);
    });
    await fc.assert(property, { numRuns: scaleRuns(300) });
  });

  it('reports a lost host once, with all of its instances', () => {
    const history = new MemoryHistory();
    history.write({ ...instance('up'), ...instance('up', 'api'), ...buildProcessKeys('a', {}) });
    history.write({ '/_roster/nodes/a/agent/alive': undefined }, EXPIRY);
    history.write({ ...instance(), ...instance(undefined, 'api') }, EXPIRY);
    expect(describeHistory(history).slice(1)).toEqual([
      'Lost contact with a, so api/a:api:80 (10.0.0.1:80), web/a:web:80 (10.0.0.1:80) expired',
    ]);
  });

  it('does not call it a recovery when an unhealthy instance that is still in use is stopped', () => {
    const history = new MemoryHistory();
    history.write(instance('up'));
    history.write({ [FAILURE]: failure('refused', { held: true }) });
    history.write({ [FAILURE]: undefined });
    history.write(instance());
    expect(describeHistory(history).slice(1)).toEqual([
      `${WEB} (10.0.0.1:80) became unhealthy: tcp: refused`,
      `${WEB} (10.0.0.1:80) deregistered`,
    ]);
  });

  it('tells an expiry by its marker on etcd', async () => {
    const history = new MemoryHistory();
    history.nowMs = undefined;
    history.write({ ...instance('up'), ...instance('up', 'api'), [`/_roster/holds/instances/${WEB}`]: '{}' });
    history.write(instance());
    history.write(instance(undefined, 'api'));
    expect((await read(history)).events.slice(1).map(({ kind }) => kind)).toEqual([
      'instance-expired',
      'instance-left',
    ]);
  });
});

describe('actions', () => {
  it('names what changed in an override, and offers an undo only for a single write', () => {
    const history = new MemoryHistory();
    const [drain, node] = [`/_roster/drains/${WEB}`, '/_roster/overrides/node:a'];
    history.write({ [OVERRIDE]: '{"state":"draining"}', [drain]: '{"service":true,"container":"c"}' }, ANN);
    history.write({ [OVERRIDE]: '{"state":"draining","weight":5}' }, ANN);
    history.write({ [OVERRIDE]: '{"weight":5}', [drain]: undefined }, ANN);
    history.write(
      { [node]: '{"state":"draining"}', [OVERRIDE]: '{"state":"draining","weight":5}', [drain]: '{}' },
      ANN,
    );
    history.write({ [node]: undefined }, ANN);
    history.write({ '/a': '1', '/b': '1' }, ANN);
    history.write({ '/a': '2' }, ANN);
    const events = buildTimeline(history.changes, DEFAULT_ROOTS);
    expect(describeAll(events).map((text, at) => `${text}${events[at]!.isSingleWrite ? ' (undo)' : ''}`)).toEqual([
      `Drained ${WEB}`,
      `Set the weight of ${WEB} to 5 (undo)`,
      `Resumed ${WEB}`,
      'Drained node a',
      'Resumed node a',
      'Created /a, /b',
      'Changed /a (undo)',
    ]);
  });

  it('does not take the records of a rollback or a resume for releases', () => {
    const history = new MemoryHistory();
    const record = (name: string | number) => `/_roster/releases//app/${name}`;
    history.write({ [record(2)]: release({ on: 1 }), '/app/pool': '0' }, ANN);
    history.write(halt('/app/'));
    history.write({ [record('resume')]: '{"halts":["1"]}' }, ANN);
    history.write({ [record('pause')]: '{}' }, ANN);
    history.write(
      { [record(3)]: release({ on: 2, again: 1 }), [record('failed')]: '{}', [record('pause')]: undefined },
      ANN,
    );
    history.write(
      { [record(4)]: release({ canary: '1 of 3' }), '/_roster/config//app/canary': '{"release":4,"upTo":"a"}' },
      ANN,
    );
    history.write({ '/_roster/config//app/canary': undefined }, EXPIRY);
    history.write({ [record('resume')]: '{"halts":["1"],"restart":"x"}' }, ANN);
    expect(describeHistory(history)).toEqual([
      'Published release 2 of /app/: Changed pool',
      'The rollout of /app/ halted: web-1 exited with status 1',
      'Resumed the rollouts of /app/',
      'Paused the rollouts of /app/',
      'Rolled back /app/ to release 1, as release 3',
      'Started a canary of release 4 of /app/: 1 of 3 instances',
      'Aborted the canary of release 4 of /app/',
      'Requested a rolling restart of /app/',
    ]);
  });

  const owner = (service: string) => `/_roster/traffic//owners/web.test/x,${service}`;
  const marker = (id: string) => `/_roster/holds/instances/web/${id}`;
  const WHY = { ...ANN, reason: 'why' };

  it("reports a user's move of a route to both services, but not the records of load balancers", async () => {
    const history = new MemoryHistory();
    history.write({ [owner('web')]: '{"sinceMs":1}' });
    history.write({ [owner('web')]: undefined, [owner('next')]: '{"sinceMs":2}' }, WHY);
    history.write({ [owner('next')]: '{"sinceMs":2,"leftMs":3}' });
    for (const service of [undefined, 'web', 'next']) {
      const { events } = await read(history, service);
      expect(describeAll(events)).toEqual(['Moved route web.test/x to next: The route belonged to web']);
      expect([events[0]!.change.author, isUserEvent(events[0]!), events[0]!.isSingleWrite]).toMatchObject([
        WHY,
        true,
        undefined,
      ]);
    }
    expect((await read(history, 'api')).events).toEqual([]);
  });

  it('joins the writes with which a user forgets instances, and ignores an application that deregisters', async () => {
    const history = new MemoryHistory();
    history.write(Object.fromEntries(['1', '2', '3', '4'].map((id) => [marker(id), '{}'])));
    history.write({ [FAILURE]: failure('exited', { exited: true }) });
    history.write({ [marker('1')]: undefined }, { name: 'application' });
    history.write({ [marker('2')]: undefined }, WHY);
    history.write({ [marker('3')]: undefined }, ANN);
    history.write({ [FAILURE]: undefined }, ANN);
    history.write({ [marker('')]: '2027-01-01T00:00:00Z' }, ANN);
    history.write({ [marker('4')]: undefined });
    history.write({ [marker('')]: undefined }, EXPIRY);
    for (const service of [undefined, 'web']) {
      const events = (await read(history, service)).events.slice(1);
      expect(describeAll(events)).toEqual([
        'Forgot web/2, which had expired or crashed',
        'Forgot all expired and crashed instances of web',
      ]);
      expect([events.every(isUserEvent), events[1]!.instances?.map(({ id }) => id)]).toEqual([true, ['3', 'a:web:80']]);
    }
  });

  it('does not call an instance forgotten that is still registered when node revoke deletes its marker', () => {
    const history = new MemoryHistory();
    history.write({ ...instance('up'), [marker('a:web:80')]: '{}' });
    history.write({ [marker('a:web:80')]: undefined }, WHY);
    history.write(instance(), WHY);
    expect(describeHistory(history).slice(1)).toEqual([`${WEB} (10.0.0.1:80) deregistered`]);
  });

  it("folds an anonymous client's repeated writes, but never a user's", () => {
    const history = new MemoryHistory();
    for (let count = 0; count < 4; count++) history.write({ '/counter': String(count) }, {});
    for (const value of ['a', 'b']) history.write({ '/counter': value }, ANN);
    history.write({ '/traefik/web': 'x' }, AGENT);
    expect(describeHistory(history)).toEqual([
      'Created /counter',
      'Changed /counter, 3 times',
      'Changed /counter',
      'Changed /counter',
    ]);
  });
});

describe('reports', () => {
  const file = (state: string, error?: string, fields: object = {}) => ({
    '/_roster/renderers/lb/x': JSON.stringify({
      resource: 'x',
      dest: '/x.cfg',
      prefixes: [],
      reloads: 0,
      state,
      error,
      ...fields,
    }),
  });
  const routes = (node: string, state: string, fields: object = {}) => ({
    [`/_roster/traffic/web/routes/${node}`]: JSON.stringify({
      node,
      routes: [{ route: 'web.test', state }],
      ...fields,
    }),
  });

  it('reports a failing file once, despite its retries', () => {
    const history = new MemoryHistory();
    for (const keys of [
      file('ok'),
      file('failed', 'check: a'),
      file('waiting'),
      file('failed', 'check: b'),
      file('waiting'),
      file('ok'),
    ])
      history.write(keys);
    expect(describeHistory(history)).toEqual([
      '/x.cfg failed to update on lb: check: a',
      '/x.cfg is up to date again on lb',
    ]);
  });

  it('joins the reports of all load balancers, and takes a lost one for no recovery', () => {
    const history = new MemoryHistory();
    const finding = { node: 'lb-1', route: 'web.test', endpoints: ['10.0.0.1:80'], cause: 'connection', sinceMs: 1 };
    for (const state of ['active', 'pending', 'unavailable', 'pending', 'active'])
      for (const node of ['lb-1', 'lb-2']) history.write(routes(node, state));
    history.write({ '/_roster/traffic/web/finding/,1': JSON.stringify(finding), ...buildProcessKeys('lb-1', {}) });
    history.write(
      { '/_roster/traffic/web/finding/,1': undefined, '/_roster/nodes/lb-1/agent/alive': undefined },
      EXPIRY,
    );
    expect(describeHistory(history)).toEqual([
      'Route web.test of web has no instance in use on lb-1, lb-2',
      'Route web.test of web became active on lb-1, lb-2',
      'Requests to web at web.test began to fail on lb-1: the proxy cannot connect to any instance (10.0.0.1:80)',
      'Lost contact with an agent or renderer on lb-1',
    ]);
  });

  it.each(['retained', 'unavailable', 'unavailable retained', 'unavailable pending retained unavailable'])(
    'reports a route without an instance in use once, as no problem and not as routine: %s',
    (states) => {
      const history = new MemoryHistory();
      for (const state of ['active', ...states.split(' ')]) {
        history.write(routes('lb-1', state));
        history.wait(10_000);
      }
      const events = buildTimeline(history.changes, DEFAULT_ROOTS);
      expect(events.map((event) => [event.kind, isProblemEvent(event), isRoutineEvent(event)])).toEqual([
        ['route-emptied', false, false],
      ]);
    },
  );

  it('says in words which instance an ended finding was about', () => {
    const history = new MemoryHistory();
    const key = '/_roster/traffic/web/finding/,1';
    const finding = { node: 'lb', route: 'web.test', instance: '1', endpoints: ['10.0.0.1:80'], cause: 'connection' };
    history.write({ [key]: JSON.stringify({ ...finding, sinceMs: 1 }) });
    history.write({ [key]: undefined });
    expect(describeHistory(history)[1]).toMatch(/reported on lb: The requests had failed on web\/1 \(10.0.0.1:80\)$/);
  });

  it('reports the removal of a route that was unavailable and then retained', () => {
    const history = new MemoryHistory();
    for (const state of ['unavailable', 'retained']) history.write(routes('lb-1', state));
    history.write({ '/_roster/traffic/web/routes/lb-1': undefined });
    expect(describeHistory(history).slice(1)).toEqual(['Route web.test of web was removed on lb-1']);
  });

  it("limits a service's timeline to its own configuration, files, certificates and nodes", async () => {
    const history = new MemoryHistory();
    const certificates = (state: string) => ({
      group: 'g',
      access: 'granted',
      omitted: 0,
      entries: [{ name: 'web.test', state }],
    });
    history.write({ ...instance('up'), '/_roster/reads/web/a': '{"keys":["/web/db/"]}' });
    history.write(routes('lb', 'active', { certificates: certificates('missing') }));
    for (const name of ['web', 'api']) {
      const summary = { names: [`${name}.test`], validFromMs: 0, validToMs: 0 };
      history.write({
        [`/_roster/certificates/g/acme/${name}.test`]: formatEnvelope({ key: 'k', data: 'd', summary }),
      });
      history.write({ [`/_roster/releases//${name}/1`]: release(), [`/${name}/db/pool`]: 'secret' }, ANN);
      history.write(halt(`/${name}/`));
      history.write({ [`/_roster/overrides/node:${name === 'web' ? 'a' : 'b'}`]: '{"state":"draining"}' }, ANN);
      history.write(file('failed', `${name}: x`, { services: { [name]: {} } }));
      history.write({ '/_roster/renderers/lb/x': undefined }, EXPIRY);
    }
    history.write({ ...instance(), '/_roster/reads/web/a': undefined }, EXPIRY);
    const { events } = await read(history, 'web');
    expect(describeAll(events).slice(1, -1)).toEqual([
      'Certificate problem for web.test on lb: web.test has no certificate',
      'A certificate was issued for web.test: valid until 1970-01-01T00:00:00Z',
      'Published release 1 of /web/: Changed db/pool',
      'The rollout of /web/ halted: web-1 exited with status 1',
      'Drained node a',
      '/x.cfg failed to update on lb: web: x',
    ]);
  });
});

describe('the reader', () => {
  it.each([
    ['scanned', 10],
    ['records', 10],
    ['bytes', 1_000],
  ])('stops at its limit on %s, says so, and still reads the quiet prefixes', async (limit, value) => {
    const history = new MemoryHistory();
    history.write({ [OVERRIDE]: '{"weight":2}' }, ANN);
    for (let count = 0; count < 200; count++)
      history.write(buildInstanceKeys('web', `n${count}`, { state: 'starting' }));
    const { events, omissions } = await read(history, undefined, { ...LIMITS, [limit]: value });
    expect(omissions).toMatchObject([{ source: '/catalog/', newest: { revision: events[1]!.change.revision - 1 } }]);
    expect([events[0]!.kind, events.at(-1)!.change.revision]).toEqual(['weight-set', history.revision]);
    expect(history.valuesRead).toBeLessThan(40);
  });

  it("keeps a user's change while it follows a flood of automated ones", async () => {
    const history = new MemoryHistory();
    const reader = new TimelineReader(history, { roots: DEFAULT_ROOTS, limits: { ...LIMITS, scanned: 5 } });
    for (let count = 0; count < 20; count++) {
      history.write({ [`/k${count}`]: 'x' }, count === 0 ? ANN : {});
      await reader.read(history.revision, history.revision);
    }
    const { events } = await reader.read(history.revision + 1, history.revision);
    expect(events.map(({ keys }) => keys?.join())).toEqual(['/k0', '/k15', '/k16', '/k17', '/k18', '/k19']);
  });

  it('uses the changes before a period only to explain the changes in it', async () => {
    const history = new MemoryHistory();
    history.write(instance('up'));
    for (const value of ['1', '2', '3']) history.write({ '/counter': value }, {});
    history.write({ [FAILURE]: failure('exited', { exited: true }) });
    const periodStart = history.revision + 1;
    history.write(instance());
    history.write({ '/counter': '4' }, {});
    const reader = new TimelineReader(history, { roots: DEFAULT_ROOTS, limits: LIMITS, periodStart });
    expect(describeAll((await reader.read(2, history.revision)).events)).toEqual([
      `${WEB} (10.0.0.1:80) crashed: exited`,
      'Changed /counter',
    ]);
  });

  it('reads only what the user may read, and names the rest', async () => {
    const history = new MemoryHistory();
    history.readable = ['/catalog/web/'];
    history.write({ ...instance('up'), ...instance('up', 'api') });
    const [all, own] = [await read(history), await read(history, 'web')];
    expect(describeAll(all.events)).toEqual([`${WEB} (10.0.0.1:80) registered`]);
    expect(all.unreadable).toContain('/catalog/');
    expect(own.unreadable).toContain('/_roster/failures/web/');
    expect(own.unreadable).not.toContain('/catalog/web/');
    expect((await read(history, 'api')).isUnknownService).toBe(false);
  });
});
