import { IGNORED_FIELDS, NO_OP_FIELDS, PROBES } from '../../../registrator/definitions/native/definition.ts';
import { FILE_SERVICES_MAX } from '../../../registrator/sources/files/format.ts';
import { formatCode, formatCodeBlock, formatPage } from '../common/markdown.ts';
import type { GeneratedFile } from '../common/section.ts';
import { formatFields } from './field.ts';
import { ADDRESS_TABLE, CHECK_TABLE, SERVICE_TABLE } from './service-fields.ts';

const EXAMPLE = `[[service]]
name = "db"
port = 5432
tags = ["primary"]
weight = 2
attrs = { zone = "a" }
reads = ["/config/db/"]
check = { tcp = true, interval = "2s", fall = 3 }`;

const SCHEMA_PATH = './service.schema.json';
const VS_CODE_SETTINGS = `{
  "json.schemas": [{ "fileMatch": ["**/services.d/*.json"], "url": "${SCHEMA_PATH}" }]
}`;

const formatNames = (names: Iterable<string>): string => [...names].map(formatCode).join(', ');

export function formatServicePage(): GeneratedFile {
  const summary = `Every field of the files that define services for the agent. For a walkthrough, see
[Register services with the agent](../registrator.md).`;
  const probes: readonly string[] = PROBES;
  const options = Object.keys(CHECK_TABLE.fields).filter((name) => !probes.includes(name));
  return formatPage('service-files', 'Service files', summary, [
    formatCodeBlock('toml', EXAMPLE),
    '## File format',
    `- The agent reads \`*.toml\`, \`*.yaml\`, \`*.yml\` and \`*.json\` files in its \`--files\` directory. It also reads
  [Consul definitions](consul-compatibility.md#service-definitions) in HCL or JSON, which this page and the schema do not cover.
- A JSON file that uses Consul's field names, including the aliases below, is read as a Consul definition unless it also
  has a field or value that only Roster supports, such as \`ip\`.
- A file contains one service or a list of services, either at the top level or under \`service\` or \`services\`. A YAML
  file can contain several documents.
- The agent reads up to 1,000 files, each limited to 1 MiB and ${FILE_SERVICES_MAX.toLocaleString('en-US')} services.
- Field names are case-insensitive and can be in camel case, such as \`TLSSkipVerify\`. An unknown field is an error.
- A duration is a string such as \`"500ms"\`, \`"2s"\`, \`"1m30s"\` or \`"1d"\`. A number without a unit means milliseconds.
- \`roster registrator validate DIR\` checks all files in a directory.`,
    '## Service fields',
    formatFields(SERVICE_TABLE),
    'See [Attributes](labels.md#attributes) for the meaning of `weight`, `priority`, `zone` and `hold` in `attrs`.',
    '## Check fields',
    'Each check sets exactly one of these fields:',
    formatFields(CHECK_TABLE, [...probes]),
    'The other fields are optional:',
    formatFields(CHECK_TABLE, options),
    `If a hostname resolves to several addresses, the check tries each address. Checks against link-local addresses and cloud
metadata services fail unless you set \`--allow-link-local-checks\`.`,
    '## Address fields',
    'A value in `addresses` can be a table with these fields:',
    formatFields(ADDRESS_TABLE),
    '## Ignored Consul fields',
    `Services and checks accept and ignore ${formatNames(IGNORED_FIELDS)}. These fields have no effect either, and cause a
warning: ${formatNames(NO_OP_FIELDS)}.`,
    '## Editor support',
    `[\`schemas/service.schema.json\`](../../schemas/service.schema.json), which ships with this manual, lets editors
complete fields, show their descriptions and flag misspellings. Only \`validate\` checks every value. Copy the schema into
your project, outside the \`--files\` directory, where the agent would read it as a service file.`,
    'For TOML, with Taplo or Even Better TOML, start the file with the relative path of the schema:',
    formatCodeBlock('toml', '#:schema ../service.schema.json\n[[service]]\nname = "web"\nport = 8080'),
    'For YAML, with any editor that uses the YAML language server:',
    formatCodeBlock(
      'yaml',
      '# yaml-language-server: $schema=../service.schema.json\nservice:\n  - name: web\n    port: 8080',
    ),
    `For JSON, map the files in the editor's settings, because the agent rejects a \`$schema\` field in a native file. In
Visual Studio Code, add this to \`.vscode/settings.json\`:`,
    formatCodeBlock('json', VS_CODE_SETTINGS),
  ]);
}
