/** The package's entry points, and the order in which their pages present the API. */
import { WIRE_DIRECTORY } from './api.ts';

export interface ReferenceTopic {
  readonly title: string;
  /** Path prefixes, in order of presentation. The longest matching prefix decides a declaration's topic. */
  readonly sources: readonly string[];
}

export interface EntryPoint {
  readonly specifier: string;
  readonly source: string;
  readonly page: string;
  readonly title: string;
  readonly summary: string;
  readonly topics: readonly ReferenceTopic[];
}

export const ENTRY_POINTS: readonly EntryPoint[] = [
  {
    specifier: 'rosterd',
    source: 'client/index.ts',
    page: 'client',
    title: 'Client API',
    summary:
      'Everything that the Node.js client, `rosterd`, exports. Start with `connect`, which returns a `RosterClient`. ' +
      'For examples, see the [client guide](../client.md) and the [coordination recipes](../recipes.md).',
    topics: [
      {
        title: 'Connecting',
        sources: [
          'client/app/roster-client.ts',
          'client/transport/',
          'client/app/credential-files.ts',
          'client/credentials/',
          'lib/',
        ],
      },
      { title: 'Keys and watches', sources: ['client/app/', 'client/history/', 'client/options/', 'client/mirror/'] },
      { title: 'Transactions', sources: ['client/app/transaction.ts'] },
      { title: 'Registration and presence', sources: ['client/registration/', 'client/presence/'] },
      { title: 'Service discovery', sources: ['client/catalog/', 'client/live/', 'model/services/', 'model/holds/'] },
      { title: 'Configuration', sources: ['client/config/', 'client/secrets/', 'model/config/', 'model/releases/'] },
      { title: 'Coordination recipes', sources: ['client/recipes/'] },
      { title: 'Errors', sources: ['core/errors.ts'] },
      { title: 'Low-level etcd API', sources: ['client/etcd/', 'client/kv/', 'client/watch/', 'core/util/'] },
      { title: 'etcd protocol messages', sources: [WIRE_DIRECTORY] },
    ],
  },
  {
    specifier: 'rosterd/browser',
    source: 'client/browser/index.ts',
    page: 'browser-client',
    title: 'Browser client API',
    summary:
      'Everything that the browser client, `rosterd/browser`, exports. It uses HTTP and WebSocket, and has no ' +
      'dependencies. For examples, see the [client guide](../client.md).',
    topics: [
      { title: 'Client', sources: ['client/browser/index.ts'] },
      { title: 'Entries and changes', sources: ['client/browser/', 'client/options/'] },
      { title: 'Requests and errors', sources: ['client/browser/requests.ts'] },
    ],
  },
  {
    specifier: 'rosterd/embedded',
    source: 'server/programs/embedded/embedded.ts',
    page: 'embedded',
    title: 'Embedded server API',
    summary:
      'Everything that `rosterd/embedded` exports to run members inside an application, mainly for its tests. ' +
      'Members listen on 127.0.0.1. For examples, see the [client guide](../client.md).',
    topics: [{ title: 'Members and clusters', sources: ['server/programs/embedded/'] }],
  },
];
