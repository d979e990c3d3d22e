/** Starts each test process in its own network namespace, which has only a loopback interface. */
import { fork, spawnSync } from 'node:child_process';
import { ForksPoolWorker, type PoolOptions, type PoolRunnerInitializer } from 'vitest/node';
import { MALLOC_TUNABLES } from './malloc-tunables.ts';

const POOL_NAME = 'loopback';
const LOOPBACK_UP_COMMAND = 'PATH="$PATH:/usr/sbin:/sbin" ip link set lo up';
/** Arguments for `unshare`. Non-root users need a user namespace and then drop its capabilities. */
const UNSHARE_ARGS =
  process.getuid?.() === 0
    ? ['--net', 'sh', '-c', `${LOOPBACK_UP_COMMAND} && exec "$@"`, 'sh']
    : [
        '--net',
        '--map-current-user',
        '--keep-caps',
        'sh',
        '-c',
        `${LOOPBACK_UP_COMMAND} && exec setpriv --inh-caps=-all --ambient-caps=-all "$@"`,
        'sh',
      ];

class LoopbackWorker extends ForksPoolWorker {
  override readonly name = POOL_NAME;

  override start(): Promise<void> {
    // Vitest has no option to set a worker's executable, but it adopts an existing child process.
    Object.assign(this, {
      _fork: fork(this.entrypoint, [], {
        execPath: 'unshare',
        execArgv: [...UNSHARE_ARGS, process.execPath, ...this.execArgv],
        env: { ...this.env, GLIBC_TUNABLES: MALLOC_TUNABLES },
        stdio: 'pipe',
        serialization: 'advanced',
      }),
    });
    return super.start();
  }
}

class UnavailableWorker extends ForksPoolWorker {
  override start(): Promise<void> {
    return Promise.reject(
      new Error(
        'these tests start programs that may connect to example addresses, so they need a network namespace ' +
          '(Linux with util-linux and iproute2, as root or with user namespaces). ' +
          'ROSTER_TEST_NETWORK=host runs them without one.',
      ),
    );
  }
}

const createPool = (Worker: new (options: PoolOptions) => ForksPoolWorker): PoolRunnerInitializer => ({
  name: POOL_NAME,
  createPoolWorker: (options) => new Worker(options),
});

const isHostAllowed = process.env.ROSTER_TEST_NETWORK === 'host';
const hasNamespaces = !isHostAllowed && spawnSync('unshare', [...UNSHARE_ARGS, 'true']).status === 0;

/** Pool for in-process tests. Where namespaces are unavailable, the socket guard confines them. */
export const fastPool = hasNamespaces ? createPool(LoopbackWorker) : 'forks';

/** Pool for tests that spawn other processes, which only a namespace can confine. */
export const slowPool = createPool(
  hasNamespaces ? LoopbackWorker : isHostAllowed ? ForksPoolWorker : UnavailableWorker,
);
