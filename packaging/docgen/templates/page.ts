import { DIALECTS } from '../../../confd/templates/go/dialects.ts';
import { timeMethods } from '../../../lib/go-template/time-methods.ts';
import { formatCode, formatCodeBlock, formatPage, formatTable } from '../common/markdown.ts';
import type { GeneratedFile } from '../common/section.ts';
import type { Example, FunctionGroup, TemplateFunction, TemplateLanguage } from './functions/function.ts';
import { FUNCTION_GROUPS } from './functions/groups.ts';
import { INSTANCE_FIELDS } from './instance-fields.ts';
import { formatRouteFields } from './route-fields.ts';
import { SAMPLE_HOST, SAMPLE_INSTANCES, SAMPLE_KEYS, SAMPLE_ROUTES } from './sample.ts';

const LANGUAGE_NAMES: Readonly<Record<TemplateLanguage, string>> = {
  go: 'Go',
  handlebars: 'Handlebars',
  ctmpl: '.ctmpl',
};
const LABEL_WIDTH = 'Handlebars: '.length;

const SUMMARY = `Every function of Go templates and Handlebars, with its signature and an example. For the languages and
their limits, see [Templates](../templates.md).`;

const CONVENTIONS = `Brackets mark optional arguments, and \`...\` marks repeatable arguments. Functions that confd has take the same arguments
as in confd, and most others follow the Sprig library or consul-template. confd's legacy PGP functions
(\`cget\`, \`cgets\`, \`cgetv\` and \`cgetvs\`) are rejected.`;

const DIALECT = `Some functions have a variant for consul-template, which this page marks with \`.ctmpl\`. A Go template uses the variants if
all of these conditions hold:

- Its name ends in \`.ctmpl\`.
- It calls none of \`get\`, \`gets\`, \`getv\`, \`getvs\`, \`exists\` and \`lsdir\`.
- It calls a consul-template function. \`ls\` does not need this if its path has no leading slash.

With \`--template\`, only the second condition applies.

Other Go templates that call a consul-template function keep confd's argument order, except where only consul-template's
makes sense: if the text is piped into \`split\`, \`contains\`, \`regexReplaceAll\`, \`trimPrefix\` or \`trimSuffix\`, or if the list
comes last in \`join\` or \`contains\`.`;

const FILTERS = `Write a filter as \`zone="a"\` in Handlebars and as \`"zone=a"\` in Go. An instance must match all filters.

${formatTable(
  ['Filter', 'Selects'],
  [
    ['`tag="blue"`', 'Instances with the tag'],
    ['`zone="a"`', 'Instances with this `zone` attribute'],
    ['`attr="version=2"`', 'Instances with this attribute value'],
    ['`state="failing,draining"`', 'Instances with any listed `State` or `Status`, or all with `any`'],
  ],
)}

- \`healthy\` and \`unhealthy\` are aliases for the states \`up\` and \`failing\`.
- A dotted name means \`TAG.NAME\`, unless it comes from \`services\` or you add a \`tag\` filter, which can be empty.
- Go templates also accept consul-template's \`TAG.NAME@DATACENTER~NEAR|STATES\`, and ignore \`~NEAR\`.
- Letter case is ignored if no name or tag matches exactly. For names, this needs read permission on all services, and new
  spellings appear within 5 s. DNS and the Consul API always ignore case, and \`rosterctl\` never does.`;

const WITHOUT_CATALOG = `Without read permission on \`/catalog/\`, the renderer warns once and sees only healthy addresses, with \`Weight\` 1 and the IP
as \`Node\`. A render then fails if it uses tags, zones, attributes or protocols, or a service that has had no instances since
startup.`;

const NODES = `Go templates see the same nodes as the agent's Consul API. The renderer watches \`/_roster/nodes/\` once a template reads a
node, a check or the datacenter.

- The datacenter is the \`--datacenter\` that the agents report. Any other name outranks \`dc1\`, and is
  remembered while the agents are down. \`@dc1\` always works, and an unknown name fails the render, except in key functions, where it is part of the key.
- If a node's record disappears, its details are kept for 5 minutes, and for as long as one of its instances is held.
- A node without a record has no metadata, and has the address of its first instance. \`service\` considers only the instances of
  that service.
- Without read permission on \`/_roster/nodes/\`, the renderer warns once, and \`service\` treats all nodes as having no record.
  \`node\`, \`nodes\`, \`datacenters\` and any datacenter other than \`dc1\` then fail the render.`;

const unwrap = (text: string): string => text.replace(/\s*\n\s*/g, ' ');
const formatNames = (names: readonly string[]): string => names.map(formatCode).join(', ');
const formatCall = (name: string, parameters: string): string => formatCode(`${name} ${parameters}`.trim());

function formatExample({ templates, output }: Example): string {
  const formatLine = (label: string, text: string): string =>
    `${label}:`.padEnd(LABEL_WIDTH) + text.replaceAll('\n', `\n${' '.repeat(LABEL_WIDTH)}`);
  const lines = Object.entries(templates).map(([language, text]) =>
    formatLine(LANGUAGE_NAMES[language as TemplateLanguage], text),
  );
  return formatCodeBlock('text', [...lines, formatLine('Output', output)].join('\n'));
}

function formatFunction([name, { parameters, returns, description, example, ctmpl }]: [
  string,
  TemplateFunction,
]): string[] {
  const [language, other] = Object.keys(example.templates) as [TemplateLanguage, TemplateLanguage?];
  const restriction = other === undefined ? ` (${LANGUAGE_NAMES[language]} only)` : '';
  const blocks = [
    `### ${name}`,
    `${formatCall(name, parameters)} → ${returns}${restriction}`,
    unwrap(description),
    formatExample(example),
  ];
  if (ctmpl === undefined) return blocks;
  return [
    ...blocks,
    `In \`.ctmpl\` files: ${formatCall(name, ctmpl.parameters)}. ${unwrap(ctmpl.description)}`,
    formatExample(ctmpl.example),
  ];
}

function formatGroup({ title, introduction = '', functions }: FunctionGroup): string[] {
  return [`## ${title}`, unwrap(introduction), ...Object.entries(functions).flatMap(formatFunction)];
}

function formatIndex(): string {
  const rows = FUNCTION_GROUPS.map(({ title, functions }) => [title, formatNames(Object.keys(functions))]);
  return formatTable(['Section', 'Functions'], rows);
}

function formatSample(): string[] {
  const { name, time, variable, device, include, dns, srv } = SAMPLE_HOST;
  const keys = Object.entries(SAMPLE_KEYS).map((pair) => pair.map(formatCode));
  const instances = SAMPLE_INSTANCES.map(({ name: service, node, ip, port, state, tags, attrs }) => [
    service,
    node,
    `${ip}:${port}`,
    state,
    tags.join(', '),
    attrs.zone ?? '',
  ]);
  return [
    'The examples use these keys and instances:',
    formatTable(['Key', 'Value'], keys),
    formatTable(['Service', 'Node', 'Endpoint', 'State', 'Tags', 'Zone'], instances),
    `- The host is \`${name}\`. Its interface \`${device.name}\` has the addresses ${device.IPv4} and ${device.IPv6}.
- The \`web\` instances declare the route \`${SAMPLE_ROUTES.web}\`.
- The only environment variable is \`${variable.name}=${variable.value}\`, and the keys last changed at ${time}.
- \`${dns.name}\` resolves to ${dns.addresses.join(' and ')}. The SRV record \`${srv.name}\` points to its port ${srv.port}.
- \`templates/${include.name}\` contains \`${include.text}\`.`,
  ];
}

function formatInstanceFields(): string {
  const rows = Object.entries(INSTANCE_FIELDS).map(([name, { handlebars, description }]) => [
    formatCode(`.${name}`),
    handlebars === undefined ? '' : formatCode(handlebars),
    description,
  ]);
  return formatTable(['Go', 'Handlebars', 'Description'], rows);
}

export function formatTemplatePage(): GeneratedFile {
  const consulFunctions = [...DIALECTS.consul.keys()].filter((name) => !DIALECTS.confd.has(name)).sort();
  return formatPage('template-functions', 'Template functions', SUMMARY, [
    CONVENTIONS,
    formatIndex(),
    '## Sample data',
    ...formatSample(),
    ...FUNCTION_GROUPS.flatMap(formatGroup),
    '## Service filters',
    FILTERS,
    '## Instance fields',
    formatInstanceFields(),
    WITHOUT_CATALOG,
    '## Route fields',
    formatRouteFields(),
    '## Nodes and the datacenter',
    NODES,
    '## Time methods',
    `In Go, the result of \`datetime\` has these methods of \`time.Time\`: ${formatNames(Object.keys(timeMethods))}.`,
    '## The consul-template dialect',
    DIALECT,
    `The consul-template functions are ${formatNames(consulFunctions)}.`,
  ]);
}
