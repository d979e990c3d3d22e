/** Sample services on simulated hosts. Nothing listens at their addresses, so they have no health checks. */
import { CHECKOUT_CONFIG_PREFIX } from './demo-config.ts';

/** The addresses are reserved for documentation (RFC 5737). */
export const SAMPLE_HOSTS = [
  { name: 'app-1', ip: '192.0.2.11', zone: 'a' },
  { name: 'app-2', ip: '192.0.2.12', zone: 'b' },
  { name: 'app-3', ip: '192.0.2.13', zone: 'c' },
] as const;

/** The number of instances of each service, one per host. */
const SAMPLE_SERVICES = {
  accounts: 3,
  analytics: 2,
  auth: 3,
  billing: 2,
  cart: 3,
  catalog: 3,
  checkout: 3,
  coupons: 2,
  gateway: 3,
  images: 2,
  inventory: 3,
  invoices: 2,
  ledger: 3,
  mailer: 2,
  payments: 3,
  pricing: 3,
  reviews: 2,
  search: 3,
  sessions: 3,
  shipping: 2,
  webhooks: 2,
};
const SAMPLE_ROUTES: Readonly<Record<string, string>> = { gateway: 'shop.localhost/api:strip' };
/** The sample addresses are fictional, so this check passes without connecting to them. */
const SAMPLE_CHECK = '{ ttl = "840h", interval = "1h", initial = "up" }';
const FIRST_PORT = 8001;

/** Returns the service definitions for the host at `index` in {@link SAMPLE_HOSTS}. */
export function formatSampleServices(index: number): string {
  const { ip, zone } = SAMPLE_HOSTS[index]!;
  const entries = Object.entries(SAMPLE_SERVICES).flatMap(([name, instances], i) => {
    if (index >= instances) return [];
    const reads = name === 'checkout' ? `reads = ["${CHECKOUT_CONFIG_PREFIX}"]\n` : '';
    const routes = name in SAMPLE_ROUTES ? `routes = ["${SAMPLE_ROUTES[name]}"]\n` : '';
    return `[[service]]
name = "${name}"
ip = "${ip}"
port = ${FIRST_PORT + i}
tags = ["sample"]
attrs = { zone = "${zone}" }
check = ${SAMPLE_CHECK}
${routes}${reads}`;
  });
  return entries.join('\n');
}
