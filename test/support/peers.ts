import { accessSync, constants, existsSync, statSync } from 'node:fs';
import { delimiter, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { TestContext } from 'vitest';

/** External programs that some tests need, mapped to their Debian packages. */
const DEBIAN_PACKAGES = {
  chromium: 'chromium-headless-shell',
  'etcd-oldest': 'etcd-server',
  etcdctl: 'etcd-client',
  nginx: 'nginx',
  haproxy: 'haproxy',
  caddy: 'caddy',
  certbot: 'certbot',
  openssl: 'openssl',
  'redis-server': 'redis-server',
  postgres: 'postgresql',
  pgbouncer: 'pgbouncer',
  sshd: 'openssh-server',
  git: 'git',
  dockerd: 'docker.io',
  docker: 'docker.io',
  jq: 'jq',
  podman: 'podman',
  busybox: 'busybox-static',
  python3: 'python3',
  gunicorn: 'gunicorn',
  'django-admin': 'python3-django',
  'php-fpm': 'php-fpm',
  zsh: 'zsh',
  'consul.py': 'python3-consul',
  prometheus: 'prometheus',
  promtool: 'prometheus',
  dig: 'bind9-dnsutils',
  ip: 'iproute2',
  curl: 'curl',
  wrk: 'wrk',
  'systemd-analyze': 'systemd',
  'systemd-sysusers': 'systemd',
  'systemd-tmpfiles': 'systemd',
  lintian: 'lintian',
  mandoc: 'mandoc',
  'qemu-aarch64-static': 'qemu-user-static',
} as const;
/** Programs that Debian does not package, mapped to install instructions. Tests that need them are always optional. */
const OPTIONAL_PEERS = {
  consul: 'micromamba create -p DIR -c conda-forge consul=1.7.3 prometheus=2.34.0, and add DIR/bin to PATH',
  traefik: 'micromamba create -p DIR -c conda-forge traefik, and add DIR/bin to PATH',
  'docker-compose': 'micromamba create -p DIR -c conda-forge docker-compose, and add DIR/bin to PATH',
  'kube-apiserver': 'micromamba create -p DIR -c conda-forge kubernetes-server, and add DIR/bin to PATH',
  kubectl: 'micromamba create -p DIR -c conda-forge kubernetes-client, and add DIR/bin to PATH',
  coredns: 'micromamba create -p DIR -c conda-forge coredns, and add DIR/bin to PATH',
  tofu: 'micromamba create -p DIR -c conda-forge opentofu, and add DIR/bin to PATH',
  'nginx-resolve':
    'micromamba create -p DIR -c conda-forge "nginx>=1.27.3", and link DIR/sbin/nginx into PATH as nginx-resolve',
  'caddy-newest': 'micromamba create -p DIR -c conda-forge caddy, and link DIR/bin/caddy into PATH as caddy-newest',
  'nginx-oldest': '.ci/install-proxies DIR, and add DIR/programs/bin to PATH',
  'haproxy-dynamic': '.ci/install-proxies DIR, and add DIR/programs/bin to PATH',
  'haproxy-oldest': '.ci/install-proxies DIR, and add DIR/programs/bin to PATH',
  'haproxy-newest': '.ci/install-proxies DIR, and add DIR/programs/bin to PATH',
  'consul-template': 'go install github.com/hashicorp/consul-template@v0.41.1, and add $(go env GOPATH)/bin to PATH',
  'pebble-challtestsrv':
    'go install github.com/letsencrypt/pebble/v2/cmd/pebble-challtestsrv@v2.10.3, and add $(go env GOPATH)/bin to PATH',
  pebble: 'go install github.com/letsencrypt/pebble/v2/cmd/pebble@v2.10.3, and add $(go env GOPATH)/bin to PATH',
  'consul.js': 'npm install --prefix DIR consul@2, and set NODE_PATH=DIR/node_modules',
} as const;
export type Peer = 'etcd' | 'vitepress' | keyof typeof DEBIAN_PACKAGES | keyof typeof OPTIONAL_PEERS;

function isOptional(peer: Peer): peer is keyof typeof OPTIONAL_PEERS {
  return Object.hasOwn(OPTIONAL_PEERS, peer);
}

function formatMissingMessage(peer: Peer): string {
  if (peer === 'etcd') return 'etcd-newest is not installed: .ci/etcd/build DIR, and add DIR to PATH';
  if (peer === 'vitepress') return 'vitepress is not installed: npm ci --prefix packaging/site';
  return `${peer} is not installed: ${isOptional(peer) ? OPTIONAL_PEERS[peer] : `apt-get install ${DEBIAN_PACKAGES[peer]}`}`;
}

/** Debian's Python modules are not on the PATH. */
const PYTHON_MODULES = '/usr/lib/python3/dist-packages';
/** Neither is PostgreSQL's server. These are the versions of Debian 12 and 13. */
const POSTGRES_DIRECTORIES = ['/usr/lib/postgresql/15/bin', '/usr/lib/postgresql/17/bin'];
const VITEPRESS = fileURLToPath(
  new URL('../../packaging/site/node_modules/vitepress/bin/vitepress.js', import.meta.url),
);

/** The programs to look for, in order of preference, if they differ from the peer's name. */
const PROGRAM_NAMES: Partial<Record<Peer, readonly string[]>> = {
  // The headless shell uses the same engine and starts much faster.
  chromium: ['chromium-headless-shell', 'chromium'],
  etcd: ['etcd-newest'],
  'etcd-oldest': ['etcd'],
  // Debian 12 and 13 add the PHP version to the name.
  'php-fpm': ['php-fpm8.2', 'php-fpm8.4', 'php-fpm'],
};

function locatePeer(peer: Peer): string | undefined {
  if (peer === 'consul.js') {
    const directories = (process.env.NODE_PATH ?? '').split(delimiter).filter((folder) => folder !== '');
    return directories.map((folder) => join(folder, 'consul')).find((path) => existsSync(path));
  }
  if (peer === 'vitepress') return [VITEPRESS].find((path) => existsSync(path));
  if (peer === 'consul.py') return [`${PYTHON_MODULES}/consul`].find((path) => existsSync(path));
  const names = PROGRAM_NAMES[peer] ?? [peer];
  const directories = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin', '/sbin', ...POSTGRES_DIRECTORIES];
  return names.flatMap((name) => directories.map((directory) => resolve(directory, name))).find(isExecutable);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return statSync(path).isFile();
  } catch {
    return false;
  }
}

/**
 * Returns the paths to the programs. If any is missing, skips the test with install instructions, or fails it if
 * ROSTER_REQUIRE_PEERS is set (as it is in .ci/run).
 */
export function requirePeers<P extends Peer>(context: Pick<TestContext, 'skip'>, ...peers: P[]): Record<P, string> {
  const found: Partial<Record<P, string>> = {};
  for (const peer of peers) {
    const path = locatePeer(peer);
    if (path === undefined) {
      const line = formatMissingMessage(peer);
      if (process.env.ROSTER_REQUIRE_PEERS && !isOptional(peer)) throw new Error(line);
      context.skip(line);
    } else found[peer] = path;
  }
  return found as Record<P, string>;
}

/** Like {@link requirePeers}, but for use outside a test. Returns undefined if the program is missing. */
export function findPeer(peer: Peer): string | undefined {
  const path = locatePeer(peer);
  if (path !== undefined) return path;
  const line = formatMissingMessage(peer);
  if (process.env.ROSTER_REQUIRE_PEERS && !isOptional(peer)) throw new Error(line);
  process.stderr.write(`skipping tests: ${line}\n`);
  return undefined;
}
