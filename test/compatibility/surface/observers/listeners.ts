/** Observes the routes and metrics of an HTTP listener whose process runs with route-hooks.mjs. */

interface Route {
  readonly method: string;
  readonly path: string;
}

const HTTP_METHODS = ['get', 'put', 'post', 'patch', 'delete', 'head'];

export async function observeRoutes(listener: string, address: string): Promise<string[]> {
  const response = await fetch(`http://${address}/`, { headers: { 'x-list-routes': 'true' } });
  const table = (await response.json()) as Route[];
  // An `ALL` route after the routes for specific methods only rejects the other methods.
  const specificPaths = new Set(table.filter(({ method }) => method !== 'ALL').map(({ path }) => path));
  const routes = table
    .filter(({ method, path }) => method !== 'ALL' || !specificPaths.has(path))
    .map(({ method, path }) => `${method} ${path}`);
  // The document has the operations behind wildcard routes such as `/kv/*`.
  if (routes.includes('GET /openapi.json')) routes.push(...(await readOperations(address)));
  // Clients never see the names of path parameters.
  return routes.map((route) => `route ${listener} ${route.replace(/(?<=\/):\w+|(?<!\w)\{\w+\}/g, ':')}`);
}

async function readOperations(address: string): Promise<string[]> {
  const response = await fetch(`http://${address}/openapi.json`);
  const { paths } = (await response.json()) as { paths: Record<string, object> };
  return Object.entries(paths).flatMap(([path, item]) =>
    HTTP_METHODS.filter((method) => method in item).map((method) => `${method.toUpperCase()} ${path}`),
  );
}

export async function observeMetrics(program: string, address: string): Promise<string[]> {
  const text = await (await fetch(`http://${address}/metrics`)).text();
  return parseMetrics(text).map((metric) => `metric ${program} ${metric}`);
}

/** Returns `NAME TYPE` for each metric, and `NAME{LABEL}` for each label of its samples. */
export function parseMetrics(text: string): string[] {
  const metrics = new Set<string>();
  let name = '';
  for (const line of text.split('\n')) {
    if (line.startsWith('# TYPE ')) {
      name = line.split(' ')[2]!;
      metrics.add(line.slice('# TYPE '.length));
    }
    // Whether the runtime's metrics have samples depends on timing, such as that of garbage collection.
    if (line.startsWith('#') || name.startsWith('nodejs_')) continue;
    for (const [, label] of line.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)) {
      if (label !== 'le' && label !== 'quantile') metrics.add(`${name}{${label}}`);
    }
  }
  return [...metrics];
}
