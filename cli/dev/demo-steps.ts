/** The commands that `roster dev` suggests. Each step must work after the previous ones. */

import { join } from 'node:path';
import { quoteShellWord } from '../../core/util/shell-words.ts';
import { resolveRosterCommand } from '../../server/config/package-files.ts';
import { ORDERS_CONFIG_PREFIX, WEB_CONFIG_PREFIX } from './demo-config.ts';
import type { DemoService } from './demo-services.ts';

export interface StepOptions {
  /** The store's URL. */
  readonly url: string;
  readonly consulPort: number;
  /** The rendered upstream file. */
  readonly upstreamsFile: string;
  readonly brokenDefinition: string;
  readonly servicesDir: string;
  readonly services: readonly DemoService[];
  /** The gRPC client; undefined if the gRPC packages are not installed. */
  readonly grpcClient: string | undefined;
}

type Step = readonly [title: string, ...commands: string[]];

/** Prints explanations on separate lines, because interactive zsh does not accept inline comments. */
export function formatSteps(options: StepOptions): string {
  const { url, consulPort, upstreamsFile, brokenDefinition, servicesDir, services, grpcClient } = options;
  const [first, second] = services as readonly [DemoService, DemoService];
  const callBoth = `curl 127.0.0.1:${first.port} 127.0.0.1:${second.port}`;
  const rosterctl = [...findRosterctl(), '--endpoints', new URL(url).host].map(quoteShellWord).join(' ');
  const steps: Step[] = [
    [
      'Point rosterctl at the demo, and list the web instances and the routes.',
      `alias rosterctl=${quoteShellWord(rosterctl)}`,
      'rosterctl service get web',
      'rosterctl route list',
    ],
    [
      'Deploy a build that passes its health check but fails requests with 500.\n' +
        '   It gets about one request a second, and is rejected within half a minute.',
      `rosterctl service canary orders -- \\\n       cp ${[brokenDefinition, servicesDir].map(quoteShellWord).join(' ')}`,
    ],
    [
      'Publish a configuration that fails in the same way.\n' +
        '   Its failures halt the rollout at the first instance.',
      `rosterctl config publish ${ORDERS_CONFIG_PREFIX} pool=0 -m "Shrink the pool" --wait`,
    ],
    ['See the halt in the console, and then roll back.', `rosterctl config rollback ${ORDERS_CONFIG_PREFIX}`],
    [
      `Release a new greeting as a canary. Only ${first.name} receives it.`,
      `rosterctl config publish ${WEB_CONFIG_PREFIX} greeting=ahoy -m "New greeting" \\\n       --canary instance=${first.name}`,
      callBoth,
    ],
    ['Promote the canary to all instances.', `rosterctl config promote ${WEB_CONFIG_PREFIX}`, callBoth],
    [
      `Drain ${second.name}, wait until it has left the nginx upstream, and resume it.`,
      `rosterctl service drain web ${second.name} --wait`,
      `rosterctl service resume web ${second.name}`,
    ],
    [
      `Stop ${first.name}. Roster detects the failure and updates the nginx upstream.`,
      `kill ${first.pid}`,
      `cat ${quoteShellWord(upstreamsFile)}`,
    ],
    [
      'Find the healthy instance through the Consul API.',
      `curl '127.0.0.1:${consulPort}/v1/health/service/web?passing'`,
    ],
  ];
  if (grpcClient !== undefined) {
    steps.push(['Call a gRPC service by its name, xds:///greeter.', `node ${quoteShellWord(grpcClient)}`]);
  }
  const blocks = steps.map(([title, ...commands], i) => [`${i + 1}. ${title}`, ...commands].join('\n     '));
  return `Try these steps in another terminal:\n\n${blocks.join('\n\n')}`;
}

/**
 * Avoids `npx rosterctl`, which would fetch a package of that name from npm when run outside this package's directory.
 */
function findRosterctl(): string[] {
  const [, main] = resolveRosterCommand();
  return main === undefined ? ['rosterctl'] : ['node', join(main, '../../ctl/main.js')];
}
