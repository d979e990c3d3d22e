/** Starts each test process in its own network namespace, which has only a loopback interface. */
import { fork, spawnSync } from 'node:child_process';
import { ForksPoolWorker, type PoolOptions, type PoolRunnerInitializer } from 'vitest/node';

const NAME = 'loopback';
const LOOPBACK_UP = 'PATH="$PATH:/usr/sbin:/sbin" ip link set lo up';
/** The arguments of `unshare`. Other users than root need a user namespace, and drop its capabilities again. */
const UNSHARE =
  process.getuid?.() === 0
    ? ['--net', 'sh', '-c', `${LOOPBACK_UP} && exec "$@"`, 'sh']
    : [
        '--net',
        '--map-current-user',
        '--keep-caps',
        'sh',
        '-c',
        `${LOOPBACK_UP} && exec setpriv --inh-caps=-all --ambient-caps=-all "$@"`,
        'sh',
      ];

class LoopbackWorker extends ForksPoolWorker {
  override readonly name = NAME;

  override start(): Promise<void> {
    // Vitest has no option for the program of a worker, but adopts a process that is already there.
    Object.assign(this, {
      _fork: fork(this.entrypoint, [], {
        execPath: 'unshare',
        execArgv: [...UNSHARE, process.execPath, ...this.execArgv],
        env: this.env,
        stdio: 'pipe',
        serialization: 'advanced',
      }),
    });
    return super.start();
  }
}

class RefusedWorker extends ForksPoolWorker {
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

const poolOf = (Worker: new (options: PoolOptions) => ForksPoolWorker): PoolRunnerInitializer => ({
  name: NAME,
  createPoolWorker: (options) => new Worker(options),
});

const isHostAllowed = process.env.ROSTER_TEST_NETWORK === 'host';
const hasNamespaces = !isHostAllowed && spawnSync('unshare', [...UNSHARE, 'true']).status === 0;

/** For tests in one process. Where there are no namespaces, the socket guard confines them. */
export const fastPool = hasNamespaces ? poolOf(LoopbackWorker) : 'forks';

/** For tests that start other programs, which only a namespace confines. */
export const slowPool = hasNamespaces || isHostAllowed ? fastPool : poolOf(RefusedWorker);
