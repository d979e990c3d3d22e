/** Shows the maintenance page. The rules never change, and read the routes from a table, so maintenance needs no reload. */
import type { ProxySite } from '../common/sites.ts';
import { MAINTENANCE_HEADERS, MAINTENANCE_TYPE } from '../includes/maintenance-page.ts';

const KEY_END = '/maintenance';
const HEADERS = Object.entries(MAINTENANCE_HEADERS).map(([name, value]) => `hdr ${name} ${value}`);

/** Maps `BACKEND/maintenance` to the route. */
export function formatMaintenanceEntries(sites: readonly ProxySite[]): string {
  let text = '';
  for (const { routes } of sites)
    for (const { upstream, name, maintenance, inherited } of routes)
      if (maintenance && !inherited) text += `${upstream}${KEY_END} ${name}\n`;
  return text;
}

/** For the frontend. Otherwise, only a backend sets `txn.route`, which the log reads. The dot is the table. */
export const MAINTENANCE_RULES = `
  http-request set-var(txn.route) 'var(txn.backend),concat(${KEY_END}),map_str("{{.}}")'
  http-request return status 503 content-type "${MAINTENANCE_TYPE}" file "{{$.MaintenanceFile}}" ${HEADERS.join(' ')} if { var(txn.route) -m found }`;
