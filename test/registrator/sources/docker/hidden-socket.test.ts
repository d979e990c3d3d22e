import { expect, it } from 'vitest';
import { NamespacedProcess, requireNamespaces } from '../../../support/namespaces.ts';
import { rosterMain } from '../../../support/roster.ts';

it('reports a socket that the agent cannot access, and how to fix it', async (context) => {
  requireNamespaces(context, 'mount', 'net');
  // Only its owner can access Podman's directory. Without capabilities, root cannot enter another user's directory.
  const prepare = 'mount -t tmpfs tmpfs /run && mkdir -m 0700 /run/podman && chown 1 /run/podman';
  const script = `${prepare} && exec setpriv --bounding-set -all --inh-caps -all "$0" "$@"`;
  const agent = ['registrator', '--endpoints', '127.0.0.1:1', '--hostname', 'h1', '--ip', '10.0.0.7'];
  const clean = ['env', '-u', 'DOCKER_HOST', '-u', 'DOCKER_CONTEXT', '-u', 'XDG_RUNTIME_DIR'];
  const contained = new NamespacedProcess(
    ['mount', 'net'],
    [...clean, 'sh', '-c', script, process.execPath, rosterMain, ...agent],
  );
  const remedy = 'permission denied for /run/podman/podman.sock; run the agent as the same user as Podman';
  await expect.poll(() => contained.output).toContain(remedy);
  await contained.end('SIGKILL');
});
