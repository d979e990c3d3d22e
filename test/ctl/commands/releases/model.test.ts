/**
 * Checks random commands, writes and restarts against a reference model. Real applications and a renderer must run the
 * values that the model predicts.
 */
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { connect, type RosterClient } from '../../../../client/index.ts';
import { TestDeployment } from '../../../e2e/fleet/deployment.ts';
import { type EmbeddedStore, startEmbedded } from '../../../support/embedded.ts';
import { scaleRuns } from '../../../support/tier.ts';

type Values = Record<string, string | undefined>;

const INSTANCES = ['app-1', 'app-2', 'renderer'];
const BULK_KEYS = Array.from({ length: 130 }, (_, index) => `bulk${index}`);
const dropUndefined = (values: Values): Values =>
  Object.fromEntries(Object.entries(values).filter(([, value]) => value !== undefined));
const findChangedKeys = (a: Values, b: Values) => Object.keys({ ...a, ...b }).filter((key) => a[key] !== b[key]);

/** Reference model of releases. Each command method returns whether the real command should succeed. */
class ReferenceModel {
  keys: Values = {};
  /** Releases that have been stable at some point, by number. */
  readonly releases = new Map<number, Values>();
  stable = 0;
  previous = 0;
  last = 0;
  canary: { instance: string; before: Values; values: Values } | undefined;

  predictValues(instance: string): Values {
    if (this.canary?.instance !== instance) return this.keys;
    const { before, values } = this.canary;
    const applied = findChangedKeys(before, values).filter((key) => this.keys[key] === before[key]);
    return dropUndefined({ ...this.keys, ...Object.fromEntries(applied.map((key) => [key, values[key]])) });
  }

  publish(edits: Values, instance?: string): boolean {
    if (this.canary !== undefined || Object.keys(edits).some((key) => (edits[key] ?? this.keys[key]) === undefined))
      return false;
    const values = dropUndefined({ ...this.keys, ...edits });
    if (this.#isStable(values)) return true;
    this.last++;
    if (instance === undefined) this.#makeStable(values, values);
    else this.canary = { instance, before: this.keys, values };
    return true;
  }

  promote(): boolean {
    if (this.canary === undefined) return false;
    const { instance, before, values } = this.canary;
    const keys = this.predictValues(instance);
    if (findChangedKeys(before, values).some((key) => keys[key] !== values[key])) return false;
    this.canary = undefined;
    this.#makeStable(values, keys);
    return true;
  }

  abort(): boolean {
    const wasRunning = this.canary !== undefined;
    this.canary = undefined;
    return wasRunning;
  }

  canRollBack(to: number, force: boolean): boolean {
    const [target, stable] = [this.releases.get(to), this.releases.get(this.stable)!];
    if (this.canary !== undefined || target === undefined) return false;
    return force || findChangedKeys(this.keys, target).every((key) => this.keys[key] === stable[key]);
  }

  rollBack(to: number, force: boolean): boolean {
    if (!this.canRollBack(to, force)) return false;
    const target = this.releases.get(to)!;
    if (this.#isStable(target)) return true;
    this.last++;
    this.#makeStable(target, target);
    return true;
  }

  #isStable(values: Values): boolean {
    const stable = this.releases.get(this.stable);
    return (
      stable !== undefined && findChangedKeys(this.keys, values).length + findChangedKeys(stable, values).length === 0
    );
  }

  #makeStable(values: Values, keys: Values): void {
    this.releases.set(this.last, values);
    [this.previous, this.stable, this.keys] = [this.stable, this.last, keys];
  }
}

const edits = fc.dictionary(fc.constantFrom('a', 'b', 'c'), fc.constantFrom('1', '2', '', undefined), { minKeys: 1 });
const instance = fc.constantFrom(...INSTANCES);
const step = fc.oneof(
  fc.record({ kind: fc.constant('publish'), edits }),
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('canary'), edits, instance }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constantFrom('promote', 'promote', 'abort', 'compact') }) },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant('write'), edits }) },
  fc.record({ kind: fc.constant('bulk'), value: fc.constantFrom('x', 'y') }),
  fc.record({ kind: fc.constant('restart'), instance }),
  {
    weight: 3,
    arbitrary: fc.record({ kind: fc.constant('rollback'), to: fc.nat(4), force: fc.boolean() }),
  },
);

let store: EmbeddedStore;
let client: RosterClient;
let runCount = 0;

beforeAll(async () => {
  store = await startEmbedded();
  client = connect({ endpoints: [store.endpoint], timeoutMs: 30_000 });
});
afterAll(async () => {
  client.close();
  await store.stop();
});

it('every instance runs the values that the model predicts, and commands succeed exactly when the model does', async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 25, maxLength: 25 }), async (steps) => {
      const prefix = `/config/run${++runCount}/`;
      const fixture = new TestDeployment(store.endpoint);
      const model = new ReferenceModel();
      const config = (command: string, ...args: string[]) =>
        fixture.ctl(['config', command, prefix, '-m', 'why', ...args]);
      const toArgs = (values: Values) =>
        Object.entries(values).flatMap(([key, value]) =>
          value === undefined ? ['--delete', key] : [`${key}=${value}`],
        );
      const readKeys = async () => {
        const { kvs } = await client.etcd.getPrefix(prefix);
        return Object.fromEntries(
          kvs.map(({ key, value }) => [key.slice(prefix.length), Buffer.from(value).toString()]),
        );
      };
      const write = async (values: Values) => {
        await Promise.all(
          Object.entries(values).map(([key, value]) =>
            value === undefined ? client.etcd.delete(prefix + key) : client.put(prefix + key, value),
          ),
        );
        model.keys = dropUndefined({ ...model.keys, ...values });
      };
      const expectExit = async (outcome: Promise<{ code: number; stderr: string }>, succeeds: boolean) => {
        const { code, stderr } = await outcome;
        expect(code === 0, stderr).toBe(succeeds);
      };
      fixture.write('renderer/templates/all', `{{range gets "${prefix}*"}}{{base .Key}}={{.Value}} {{end}}`);
      fixture.write(
        'renderer/conf.d/all.toml',
        `[template]\nsrc = "all"\ndest = "${fixture.directory}/out"\nkeys = ["${prefix}"]`,
      );
      const start = async (name: string): Promise<{ read(): unknown; stop(): unknown }> => {
        if (name !== 'renderer') {
          const live = await client.config(prefix, { instance: name });
          return { read: () => live.value, stop: () => live.close() };
        }
        const read = () =>
          Object.fromEntries(
            fixture
              .read('out')
              .split(' ')
              .filter(Boolean)
              .map((pair) => pair.split('=')),
          );
        return { read, stop: (await fixture.startRenderer(name)).stop };
      };

      await expectExit(config('publish', 'a=1', 'fixed=1'), model.publish({ a: '1', fixed: '1' }));
      const running = await Promise.all(INSTANCES.map(start));
      try {
        for (const action of steps) {
          if (action.kind === 'publish')
            await expectExit(config('publish', ...toArgs(action.edits)), model.publish(action.edits));
          else if (action.kind === 'canary') {
            await fixture.waitForOutput(`config status ${prefix} -w json`, new RegExp(`"${action.instance}"`));
            const args = [...toArgs(action.edits), '--canary', `instance=${action.instance}`];
            await expectExit(config('publish', ...args), model.publish(action.edits, action.instance));
          } else if (action.kind === 'write') await write(action.edits);
          else if (action.kind === 'bulk') {
            await write(Object.fromEntries(BULK_KEYS.map((key) => [key, action.value])));
            await expectExit(config('publish'), model.publish({}));
          } else if (action.kind === 'restart') {
            const index = INSTANCES.indexOf(action.instance);
            await running[index]!.stop();
            running[index] = await start(action.instance);
          } else if (action.kind === 'rollback') {
            const to = action.to || model.previous;
            const flags = [...(action.to ? ['--to', `${to}`] : []), ...(action.force ? ['--force'] : [])];
            await expectExit(config('rollback', ...flags), model.rollBack(to, action.force));
          } else if (action.kind === 'compact')
            await fixture.prepare(`compaction ${(await client.etcd.put('/other', '')).header!.revision}`);
          else await expectExit(config(action.kind), model[action.kind]());

          expect(await readKeys()).toEqual(model.keys);
          const status = JSON.parse((await fixture.ctl(`config status ${prefix} -w json`)).stdout);
          expect([status.release, status.canary]).toEqual([model.stable, model.canary && model.last]);
          await expect
            .poll(() => running.map(({ read }) => read()), { interval: 20, timeout: 20_000 })
            .toEqual(INSTANCES.map((name) => model.predictValues(name)));
        }
      } finally {
        await Promise.all(running.map(({ stop }) => stop()));
        await fixture.close();
      }
    }),
    { numRuns: scaleRuns(4), endOnFailure: true },
  );
});
