import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DockerEngine, EngineError } from '../../../../lib/docker/engine.ts';
import { createScriptProbe } from '../../../../registrator/sources/docker/script.ts';
import { type Engine, findDockerSkipReason, startDocker } from '../../../support/docker.ts';
import { findPeer } from '../../../support/peers.ts';
import { startPodman } from '../../../support/podman.ts';
import { eventually } from '../../wait.ts';

const busybox = findPeer('busybox');
const { signal } = new AbortController();

describe.each([
  { name: 'Docker', binary: findPeer('dockerd'), start: startDocker },
  { name: 'Podman', binary: findPeer('podman'), start: startPodman },
])('a script check with $name', ({ binary, start }) => {
  if (binary === undefined || busybox === undefined || findDockerSkipReason() !== undefined)
    return it.skip('needs peers');
  let engine: Engine & { stop(): Promise<void> };
  let client: DockerEngine;
  let id: string;

  beforeAll(async () => {
    engine = await start(binary, busybox);
    id = await engine.start('box', { command: ['/bin/busybox', 'sleep', '100000'] });
    // The API call timeout is shorter than the scripts' run time.
    client = new DockerEngine({ socketPath: engine.socketPath }, 2_000);
    await client.ping(signal);
  });
  afterAll(async () => {
    client?.close();
    await engine?.stop();
  });

  /** Counts the processes that the script has started in the container. */
  const countSleepers = async (): Promise<number> => {
    const output: Buffer[] = [];
    const list = await client.createExec(id, ['/bin/busybox', 'ps'], [], signal);
    await client.startExec(list, (chunk) => output.push(chunk), signal);
    return Buffer.concat(output).toString('latin1').split('sleep 5000').length - 1;
  };

  it('returns the result of a script that outlasts the engine call timeout', async () => {
    const script = createScriptProbe(client, id);
    const runAndExit = (status: string) => script(`/bin/busybox sleep 3; exit ${status}`, {}).run(50_000);
    const results = await Promise.allSettled([
      runAndExit('0'),
      runAndExit('$CODE'),
      script('exit $CODE', { CODE: '7' }).run(50_000),
    ]);
    expect(results.map((result) => (result.status === 'rejected' ? result.reason.message : 'passes'))).toEqual([
      'passes',
      'passes',
      'status 7',
    ]);
  });

  it('kills a script and its children when it times out', async () => {
    const probe = createScriptProbe(client, id)('/bin/busybox sleep 5000 & /bin/busybox sleep 5000; true', {});
    await expect(probe.run(1_500)).rejects.toThrow('the script timed out after 1500 ms');
    await eventually('the script is gone', async () => (await countSleepers()) === 0);
  });

  it('recovers after a script fails to start', async () => {
    let isBroken = true;
    const commands = {
      createExec: client.createExec.bind(client),
      startExec: (...args: Parameters<DockerEngine['startExec']>) =>
        isBroken ? Promise.reject(new EngineError('the connection broke')) : client.startExec(...args),
      execStatus: client.execStatus.bind(client),
    };
    const probe = createScriptProbe(commands, id)('true', {});
    await expect(probe.run(30_000)).rejects.toThrow('the connection broke');
    isBroken = false;
    await probe.run(30_000);
  });

  it('does not start a second script while the first is still running', async () => {
    const commands = {
      createExec: (...args: Parameters<DockerEngine['createExec']>) => {
        const isScript = args[1].some((word) => word.includes('sleep'));
        return isScript ? client.createExec(...args) : Promise.reject(new EngineError('cannot kill'));
      },
      startExec: client.startExec.bind(client),
      execStatus: client.execStatus.bind(client),
    };
    const probe = createScriptProbe(commands, id)('exec /bin/busybox sleep 5000', {});
    await expect(probe.run(3_000)).rejects.toThrow('the script timed out after 3000 ms');
    for (let i = 0; i < 3; i++) await expect(probe.run(30_000)).rejects.toThrow('a previous check is still running');
    expect(await countSleepers()).toBe(1);
  });
});
