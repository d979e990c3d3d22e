/** An application that calls `client.resolve`. */
import { Service } from '../../../../client/catalog/service.ts';
import { RosterError } from '../../../../core/errors.ts';
import { sleep } from '../../../../lib/async/wait.ts';
import { SIMULATED_DIRECTORY } from '../platform/files.ts';
import { type Output, type Program, type Query, SERVICE_QUERIES } from './output.ts';

const RETRY_MS = 1_000;
const RESOLVE_OUTPUT: Output = { name: 'resolve', queries: SERVICE_QUERIES, weights: 'shown', unmarkedPolicy: 'guard' };

export const APPLICATION: Program = {
  name: 'app',
  outputs: [RESOLVE_OUTPUT],
  seesAllServices: false,
  start({ client, reportResult }) {
    const services = new Map<string, Service>();
    const subscribe = async (query: Query): Promise<void> => {
      const { service: name } = query;
      try {
        // Equivalent to `client.resolve` without the dynamic import, which would take real time.
        const service = await new Service(client, name, { snapshot: `${SIMULATED_DIRECTORY}/${name}.json` }).start();
        const report = () =>
          reportResult(
            RESOLVE_OUTPUT,
            query,
            service.value.map(({ port }) => port),
          );
        services.set(name, service.on('change', report));
        report();
      } catch (error) {
        if (!(error instanceof RosterError)) throw error;
        void sleep(RETRY_MS).then(() => subscribe(query));
      }
    };
    for (const query of SERVICE_QUERIES) void subscribe(query);
    return (name) => services.get(name)?.freshness;
  },
};
