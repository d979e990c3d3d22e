/** Shows the maintenance page. It is encoded, because Caddy would interpret the braces and quotes in any other string. */
import { MAINTENANCE_HEADERS, MAINTENANCE_TYPE } from '../includes/maintenance-page.ts';

const HEADERS = Object.entries({ 'Content-Type': MAINTENANCE_TYPE, ...MAINTENANCE_HEADERS });

export const SHOW_MAINTENANCE_PAGE = `${HEADERS.map(([name, value]) => `\n\t\t\t\theader ${name} "${value}"`).join('')}
				templates {
					between <% %>
				}
				respond \`<% b64dec "{{base64Encode $.MaintenancePage}}" %>\` 503`;
