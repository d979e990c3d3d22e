import { chmodSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { it } from 'vitest';
import { requireNamespaces } from '../support/namespaces.ts';
import { requirePeers } from '../support/peers.ts';
import { followPage } from './pages.ts';

const ROOT = fileURLToPath(new URL('../..', import.meta.url));
/** Redirects writes to /etc to an in-memory overlay that only the page's shell can see. */
const PRIVATE_ETC_SCRIPT = `mount -t tmpfs tmpfs /mnt && mkdir /mnt/new /mnt/work &&
mount -t overlay overlay -o lowerdir=/etc,upperdir=/mnt/new,workdir=/mnt/work /etc && exec "$@"`;
/** Stubs for tools whose daemons do not run in the test. They only check that the referenced files exist. */
const STUBS = {
  systemctl: `[ "$1 $2" != 'enable --now' ] || { shift 2; for unit; do cat /etc/systemd/system/$unit.service || exit 1; done; }`,
  kubectl: `[ "$1" != apply ] || cat "$3/kustomization.yaml"`,
  docker: `[ "$1 $2" = 'compose --file' ] && cat "$3"`,
};

it('the service commands on the deployment page work', async (context) => {
  requireNamespaces(context, 'mount');
  requirePeers(context, 'systemd-sysusers');
  const dir = mkdtempSync(join(tmpdir(), 'roster-deploy-'));
  try {
    const modules = join(dir, 'lib/node_modules');
    mkdirSync(modules, { recursive: true });
    symlinkSync(ROOT, join(modules, 'rosterd'));
    for (const [name, text] of Object.entries(STUBS)) {
      writeFileSync(join(dir, name), `#!/bin/sh\n${text}\n`);
      chmodSync(join(dir, name), 0o755);
    }
    await followPage('docs/deploy.md', {
      env: { npm_config_prefix: dir, PATH: `${dir}:${process.env.PATH}` },
      wrapper: ['unshare', '--mount', 'sh', '-c', PRIVATE_ETC_SCRIPT, 'sh'],
      replace: { '--address 10.0.0.1': '--address 127.0.0.1' },
      steps: {
        'files=': { before: `cd ${ROOT}` },
        'roster init member': {
          expectedOutput: /ExecStart=.* serve[\s\S]*ExecStart=.* registrator[\s\S]*ExecStart=.* confd/,
        },
        'docker compose': { expectedOutput: /^services:$/m },
        'kubectl apply': { expectedOutput: /^kind: Kustomization$/m },
      },
    });
  } finally {
    rmSync(dir, { recursive: true, force: true });
  }
});
