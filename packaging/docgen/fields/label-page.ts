import { LABEL_PREFIX } from '../../../registrator/definitions/labels/settings.ts';
import { formatCode, formatPage, formatTable } from '../common/markdown.ts';
import type { GeneratedFile, ReferenceEntry } from '../common/section.ts';
import {
  ADDRESS_MODE_INSTANCES,
  ANNOTATIONS,
  ATTRIBUTE_SETTINGS,
  CHECK_SETTINGS,
  DEPENDENCY_SETTINGS,
  type LabelTable,
  REGISTRATION_SETTINGS,
  ROUTE_SETTINGS,
} from './label-settings.ts';

const toVariable = (key: string): string => `SERVICE_${key.toUpperCase()}`;
const toRouteVariable = (key: string): string => `ROSTER_${key.toUpperCase()}`;
const toLabel = (key: string): string => LABEL_PREFIX + key.replace(/^check_/, 'check.').replaceAll('_', '-');

function formatSettings(settings: LabelTable, columns: Readonly<Record<string, (key: string) => string>>): string {
  const rows = Object.entries(settings).map(([key, { fallback = '', description }]) => [
    ...Object.values(columns).map((spell) => formatCode(spell(key))),
    fallback,
    description,
  ]);
  return formatTable([...Object.keys(columns), 'Default', 'Description'], rows);
}

function formatContainerSettings(settings: LabelTable): string {
  return formatSettings(settings, { 'Environment variable or label': toVariable, Label: toLabel });
}

export function listLabelEntries(): ReferenceEntry[] {
  const list = (kind: string, scope: string, settings: LabelTable): ReferenceEntry[] =>
    Object.entries(settings).map(([key, { description }]) => ({ kind, scope, name: toLabel(key), description }));
  const labels = {
    ...REGISTRATION_SETTINGS,
    ...DEPENDENCY_SETTINGS,
    ...ROUTE_SETTINGS,
    ...ATTRIBUTE_SETTINGS,
    ...CHECK_SETTINGS,
  };
  return [
    ...list('label', 'container', labels),
    ...list('annotation', 'kubernetes', { ...ANNOTATIONS, ...ROUTE_SETTINGS }),
  ];
}

export function formatLabelPage(): GeneratedFile {
  const summary = `Every container label, \`SERVICE_*\` environment variable and Kubernetes annotation that the agent reads.
For walkthroughs, see [Register services with the agent](../registrator.md) and [Kubernetes services](../kubernetes.md).`;
  const modes = Object.entries(ADDRESS_MODE_INSTANCES).map(([mode, unit]) => [formatCode(mode), unit]);
  return formatPage('labels', 'Labels and annotations', summary, [
    '## Containers',
    `- A setting applies to every port unless it names one: \`SERVICE_80_NAME\`, \`SERVICE_53_UDP_NAME\`,
  \`SERVICE_8000-8999_IGNORE\` or \`roster.80.name\`. The number is the port inside the container.
- The most specific setting wins: one with a protocol, then a single port, then a range, then all ports. Among equally
  specific settings, labels override environment variables, and \`roster.*\` overrides \`SERVICE_*\`.
- \`SERVICE_*\` names are case-insensitive. After \`roster.\`, dots, hyphens and underscores are interchangeable, except in a
  port range.
- A boolean is false if it is empty, \`false\`, \`f\`, \`no\`, \`n\`, \`off\` or \`0\`, in any case. Any other value is true.
- Names, IDs, tags and attributes can be Go templates that use \`docker inspect\` fields, such as \`{{.Config.Hostname}}\`.
- Use only letters, digits, \`.\`, \`_\`, \`:\` and \`-\` in names and IDs. Proxies reject most other characters, and a \`/\`
  prevents registration.
- An invalid setting skips only the affected port. \`roster registrator explain CONTAINER\` shows the reason.`,
    '### Registration',
    formatContainerSettings({ ...REGISTRATION_SETTINGS, ...DEPENDENCY_SETTINGS }),
    '### Routes',
    formatSettings(ROUTE_SETTINGS, { 'Environment variable': toRouteVariable, Label: toLabel }),
    `- With several registered TCP ports, name the routed one: \`roster.8080.route\` or \`ROSTER_8080_ROUTE\`. A route that
  matches several ports applies to none.
- If a port has several names, only the first gets the routes. Routes cannot be templates.
- \`SERVICE_ROUTE\` never declares a route. The label also sets the \`route\` attribute.
- \`roster registrator exec\` ignores \`ROSTER_ROUTE\`, which is meant for the host's agent. Use \`--route\`.
- In Consul's format, set the metadata key \`roster-route\`.`,
    '### Attributes',
    `Any other label, unless it defines a health check, becomes an attribute with a lowercase name: \`roster.region=eu\` sets
\`region\`. Attributes are visible in the store, DNS, xDS and the agent's APIs.

Applications also use \`SERVICE_*\` environment variables for their own settings, such as \`SERVICE_PASSWORD\`. A variable
therefore becomes an attribute only in these cases, whatever the layout:

- Roster interprets it: it is \`SERVICE_READS\`, or it is in the table below.
- One of the agent's [layouts](layouts.md#attributes) reads it.
- \`--publish-env\` names it. \`--publish-env SERVICE_REGION\` also covers forms with a port, such as \`SERVICE_80_REGION\`.

The agent ignores every other variable, and logs its name once.`,
    formatContainerSettings(ATTRIBUTE_SETTINGS),
    '### Health checks',
    `A container can have several kinds of check, which share the options and must all pass. The agent also honors Docker's
\`HEALTHCHECK\`. Checks connect only to the registered address. A duration is a value such as \`500ms\` or \`1m30s\`, up to
one day; a number without a unit means milliseconds.`,
    formatContainerSettings(CHECK_SETTINGS),
    '## Kubernetes annotations',
    `Annotate the Service. To configure one port, insert the Service port's number, not its name: \`roster.80.name\`. Ranges,
protocols and precedence work as for containers.`,
    formatSettings({ ...ANNOTATIONS, ...ROUTE_SETTINGS }, { Annotation: toLabel }),
    formatTable(['`roster.address`', 'One instance per'], modes),
    `- Any other \`roster.*\` annotation becomes an [attribute](#attributes), such as \`roster.weight\`, \`roster.priority\` or
  \`roster.hold\`. \`roster.zone\` overrides the endpoint's zone. The agent always sets \`cluster\` and \`namespace\` itself.
- \`roster.id\`, \`roster.addresses\` and \`roster.check.*\` apply only to containers, and are ignored with a warning.
- Names, tags and attributes can be Go templates that use \`.metadata.name\`, \`.metadata.namespace\` and \`.metadata.labels\`.
- A port is limited to 16 names, and to 4 KiB of names, tags and attributes.`,
  ]);
}
