import { formatCodeBlock, formatPage } from '../common/markdown.ts';
import type { GeneratedFile } from '../common/section.ts';
import { type FieldTable, formatFields } from './field.ts';
import { RELOAD_NAMES, SHARED_TABLE, TEMPLATE_TABLE } from './resource-fields.ts';

const EXAMPLE = `[template]
src = "haproxy.tmpl"
dest = "/etc/haproxy/haproxy.cfg"
keys = ["/config/haproxy"]
check_cmd = "haproxy -c -f {{src}}"
reload_cmd = "systemctl reload haproxy"`;

function formatOwnFields(table: FieldTable): string {
  const names = Object.keys(table.fields).filter((name) => !RELOAD_NAMES.includes(name));
  return formatFields(table, names);
}

export function formatResourcePage(): GeneratedFile {
  const summary = `Every field of the files that tell the renderer what to write and how to reload. For a walkthrough, see
[Render configuration files](../confd.md).`;
  return formatPage('resources', 'Resource files', summary, [
    formatCodeBlock('toml', EXAMPLE),
    '## File format',
    `- The renderer reads every \`.toml\` file in \`conf.d/\` and its subdirectories. A file contains one \`[template]\` table or
  several \`[[template]]\` tables.
- Field names are case-insensitive. An unknown field is ignored with a warning.
- A duration is a positive number of seconds, or a string such as \`"500ms"\`, \`"30s"\` or \`"1m30s"\`.
- A command is either a \`/bin/sh\` string or an argument list that runs without a shell. An empty string counts as absent.
- In a command, \`{{src}}\` and \`{{dest}}\` expand to a single shell word, even inside quotes or \`sh -c '...'\`. For other
  interpreters, such as \`python3 -c\`, pass them as separate arguments. \`{{src}}\` is valid only in a template's
  \`check_cmd\`, and \`{{dest}}\` is not valid in a command that runs once for several files.
- \`roster confd --check-config\` checks all resource files and templates.`,
    '## Template fields',
    formatOwnFields(TEMPLATE_TABLE),
    '## Reload fields',
    `These fields can appear in a template's table or at the top level. Set at most one reload method: \`reload_cmd\`,
\`reload_url\`, \`reload_pid_file\`, \`reload_container\` or \`exec_cmd\`. \`confirm_reload\`, \`haproxy_socket\`, \`probe_cmd\` and
\`rollback\` require a reload method. See also [Process rules](process-rules.md) and [Roll out a change](../rollouts.md).`,
    formatFields(TEMPLATE_TABLE, RELOAD_NAMES),
    '## Top-level fields',
    `If a file sets any field above its first table, its templates are updated together, and all reload fields must be at the
top level. If any template fails to render or fails its own \`check_cmd\`, no files are replaced. The top level accepts the
reload fields and these fields:`,
    formatOwnFields(SHARED_TABLE),
    '## Editor support',
    `[\`schemas/resource.schema.json\`](../../schemas/resource.schema.json), which ships with this manual, lets editors
complete fields, show their descriptions and flag misspellings. Only \`--check-config\` checks every value and combination
of fields. Copy the schema into your project. With Taplo or Even Better TOML, start each file with its relative path:`,
    formatCodeBlock('toml', '#:schema ../resource.schema.json\n[template]\nsrc = "web.tmpl"\ndest = "/etc/web.conf"'),
  ]);
}
