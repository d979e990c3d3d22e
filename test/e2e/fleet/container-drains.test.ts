/** A drain by instance ID belongs to one container. The agent and the operator have only their documented permissions. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { type Grant, listGrants } from '../../../model/access/presets.ts';
import { DRAINS_PREFIX } from '../../../model/services/drain-record.ts';
import { OVERRIDES_PREFIX } from '../../../model/services/override.ts';
import { FakeEngine } from '../../registrator/sources/docker/fake-engine.ts';
import { eventually } from '../../registrator/wait.ts';
import { startEmbedded } from '../../support/embedded.ts';
import { TestDeployment } from './deployment.ts';

const ID = 'h1:web-1:80';
const OVERRIDE_KEY = `${OVERRIDES_PREFIX}web/${ID}`;
const OPERATOR_GRANTS: readonly Grant[] = [
  ...listGrants('viewer'),
  ...[OVERRIDES_PREFIX, DRAINS_PREFIX].map((prefix) => ({ prefix, access: 'readwrite' }) as const),
];

/** Starts an agent and the container `old`, named web-1. */
async function setUp(agentGrants = listGrants('agent', { service: ['web'] })) {
  const store = await startEmbedded();
  onTestFinished(() => store.stop());
  const engine = new FakeEngine();
  await engine.open();
  onTestFinished(() => engine.close());
  const site = new TestDeployment(store.endpoint);
  onTestFinished(() => site.close());
  const ctl = async (line: string): Promise<string> => {
    // The container is its service's only instance.
    const { code, stdout, stderr } = await site.ctl(/^\w+ drain /.test(line) ? `${line} --force` : line);
    expect(code, `${line}: ${stderr}`).toBe(0);
    return stdout;
  };
  for (const [name, grants] of Object.entries({ agent: agentGrants, operator: OPERATOR_GRANTS, root: [] })) {
    for (const line of [`user add ${name}:pw`, `role add ${name}`, `user grant-role ${name} ${name}`]) await ctl(line);
    for (const { access, prefix } of grants) await ctl(`role grant-permission --prefix ${name} ${access} ${prefix}`);
  }
  await ctl('auth enable');
  site.users = { agent: 'agent:pw', operator: 'operator:pw' };

  const read = async (id = ID) => JSON.parse((await ctl(`get --print-value-only /catalog/web/${id}`)) || '{}');
  const waitFor = (fields: object, id = ID) => expect.poll(() => read(id), { timeout: 30_000 }).toMatchObject(fields);
  const run = (container: string, name = 'web-1', labels: Record<string, string> = {}): number =>
    engine.start(container, {
      Name: `/${name}`,
      Config: { Image: 'web:1', Labels: { 'roster.route': 'web.example.com', ...labels } },
    });
  const remove = (container: string): void => {
    engine.die(container);
    engine.destroy(container);
  };
  const replace = (): number => {
    remove('old');
    return run('new');
  };
  const startAgent = () =>
    site.startAgentWithArgs(['--docker', `unix://${engine.socketPath}`, '--hostname', 'h1', '--ip', '10.0.0.7']);
  /** Once the agent has ended a later drain, it has also examined the earlier ones. */
  const waitUntilExamined = async (): Promise<void> => {
    const id = 'h1:web-9:80';
    await waitFor({ port: run('first', 'web-9') }, id);
    await ctl(`service drain web ${id}`);
    remove('first');
    await waitFor({ port: run('second', 'web-9') }, id);
    await expect.poll(() => ctl(`get ${OVERRIDES_PREFIX}web/${id}`), { timeout: 30_000 }).toBe('');
  };
  const agent = await startAgent();
  await waitFor({ port: run('old'), state: 'up' });
  return { site, agent, ctl, read, waitFor, run, remove, replace, startAgent, waitUntilExamined };
}

describe('a drain by instance ID', () => {
  it('ends when another container takes the name, and keeps the weight', async () => {
    const { ctl, replace, waitFor } = await setUp();
    await ctl(`service weight web ${ID} 3`);
    await ctl(`service drain web ${ID}`);
    await ctl(`service weight web ${ID} 5`);
    await waitFor({ port: replace(), state: 'up', weight: 5 });
    expect(await ctl(`get --print-value-only ${OVERRIDE_KEY}`)).toBe('{"weight":5}\n');
    expect(await ctl('service get web')).toMatch(/h1:web-1:80 .* unchecked/);
    expect(await ctl(`service resume web ${ID}`)).toBe('No selected instance is drained or in maintenance.\n');
  });

  it('can be resumed after it has ended and its successor is gone too', async () => {
    const { site, ctl, read, remove, replace, waitFor } = await setUp();
    await ctl(`service drain web ${ID}`);
    await waitFor({ port: replace(), state: 'up' });
    remove('new');
    await expect.poll(() => read()).toEqual({});
    await ctl(`service resume web ${ID}`);
    expect(await site.ctl(`service resume web ${ID}`)).toMatchObject({ code: 1 });
  });

  it('survives restarts of the container and the agent, and then ends', async () => {
    const { agent, ctl, read, replace, run, startAgent, waitFor, waitUntilExamined } = await setUp();
    await ctl(`service drain web ${ID}`);
    await waitFor({ port: run('old') });
    await agent.stop();
    await startAgent();
    await waitUntilExamined();
    expect(await read()).toMatchObject({ state: 'draining' });
    await waitFor({ port: replace(), state: 'up' });
  });

  it.for(['SIGTERM', 'SIGUSR2'] as const)(
    'ends if the container is replaced after the agent got %s',
    async (signal) => {
      const { agent, ctl, replace, startAgent, waitFor } = await setUp();
      await ctl(`service drain web ${ID}`);
      await agent.stop(signal);
      // The instance may no longer be registered, so the container is known only from the first drain.
      await ctl(`service drain web ${ID}`);
      const port = replace();
      await startAgent();
      await waitFor({ port, state: 'up' });
    },
  );

  it('ends for an ID from a label only once the old container has left', async () => {
    const { ctl, read, remove, run, waitFor, waitUntilExamined } = await setUp();
    const port = run('blue', 'blue', { 'roster.id': 'main' });
    await waitFor({ port }, 'main');
    await ctl('service drain web main');
    const newPort = run('green', 'green', { 'roster.id': 'main' });
    await waitUntilExamined();
    expect(await read('main')).toMatchObject({ port, state: 'draining' });
    remove('blue');
    await waitFor({ port: newPort, state: 'up' }, 'main');
  });

  it.for([
    [`service maintenance web ${ID}`, `service resume web ${ID}`],
    ['node drain h1', 'node resume h1'],
  ])('leaves "%s" in effect, even after its own resume', async ([start, end]) => {
    const { ctl, replace, waitFor, waitUntilExamined } = await setUp();
    await ctl(start!);
    await ctl(`service drain web ${ID}`);
    await waitFor({ port: replace() });
    await waitUntilExamined();
    expect(await ctl(`service resume web ${ID}`)).toMatch(/^Still /);
    await ctl(end!);
    await waitFor({ state: 'up' });
  });

  it("ends together with its node's drain", async () => {
    const { ctl, replace, waitFor, waitUntilExamined } = await setUp();
    await ctl('node drain h1');
    await ctl(`service drain web ${ID}`);
    await waitFor({ port: replace() });
    await waitUntilExamined();
    await ctl('node resume h1');
    await waitFor({ state: 'up' });
  });

  it('stays in effect for every reader if the agent may not write overrides', async () => {
    const grants = listGrants('agent', { service: ['web'] }).filter(
      ({ prefix }) => prefix !== `${OVERRIDES_PREFIX}web/`,
    );
    const { site, agent, ctl, read, replace, waitFor } = await setUp(grants);
    await ctl(`service drain web ${ID}`);
    const port = replace();
    await eventually('a warning', () => agent.warnings.some((text) => text.includes('cannot end the drain')));
    expect(await read()).toMatchObject({ port, state: 'draining' });
    expect(await ctl('service get web')).toMatch(/h1:web-1:80 .* draining/);
    expect(await site.ctl('failing')).toMatchObject({ code: 0, stderr: expect.stringContaining('are drained') });
    await ctl(`service resume web ${ID}`);
    await waitFor({ state: 'up' });
  });
});

it.for([
  [[`service drain web ${ID} --keep`]],
  [['service drain web --node h1']],
  [['service drain web --all']],
  [['node drain h1']],
  [[`service drain web ${ID}`, `service drain web ${ID} --keep`]],
  [['service drain web --node h1', `service drain web ${ID}`]],
  // Older clients write only the override, which leaves the record of the first drain behind.
  [[`service drain web ${ID}`, `put ${OVERRIDE_KEY} {"weight":2}`, `put ${OVERRIDE_KEY} {"state":"draining"}`]],
])('a new container inherits the drain after %j', async ([lines]) => {
  const { ctl, read, replace, waitFor, waitUntilExamined } = await setUp();
  for (const line of lines!) await ctl(line);
  await waitFor({ port: replace() });
  await waitUntilExamined();
  expect(await read()).toMatchObject({ state: 'draining' });
});
