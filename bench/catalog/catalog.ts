/** The catalogs that `npm run bench -- catalog` measures. */

export interface SyntheticInstance {
  readonly service: string;
  readonly node: string;
  readonly address: string;
  readonly port: number;
}

interface Shape {
  readonly description: string;
  countServices(instances: number): number;
}

export const SHAPES: Readonly<Record<string, Shape>> = {
  wide: { description: 'services of 10 instances', countServices: (instances) => Math.ceil(instances / 10) },
  deep: { description: '5 services', countServices: (instances) => Math.min(5, instances) },
};

/** The service that every change adds an instance to. */
export const CHANGED_SERVICE = 's0';

export interface SyntheticCatalog {
  readonly instances: readonly SyntheticInstance[];
  /** The instances to add, one per change. */
  readonly additions: readonly SyntheticInstance[];
}

export function buildCatalog(shape: Shape, size: number, changes: number): SyntheticCatalog {
  const services = shape.countServices(size);
  return {
    instances: Array.from({ length: size }, (_, n) => buildInstance(n, `s${n % services}`)),
    additions: Array.from({ length: changes }, (_, n) => buildInstance(size + n, CHANGED_SERVICE)),
  };
}

/** Addresses are on the loopback network, so that no probe can leave the host. */
function buildInstance(n: number, service: string): SyntheticInstance {
  return { service, node: `h${n}`, address: `127.${1 + (n >> 16)}.${(n >> 8) & 255}.${n & 255}`, port: 80 };
}
