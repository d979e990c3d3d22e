import { readFileSync } from 'node:fs';
import { parseYaml } from '../../../lib/formats/yaml.ts';
import { formatCode, formatCodeBlock, formatPage, formatTable } from '../common/markdown.ts';
import type { ReferenceSection } from '../common/section.ts';

interface AlertRule {
  readonly alert: string;
  readonly expr: string;
  readonly for?: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string; readonly description: string };
}

const RULES_FILE = 'packaging/monitoring/roster-rules.yaml';

const SUMMARY = `Every alert in Roster's Prometheus rules, with its condition and remedy. The rules are in
\`/usr/share/roster/monitoring/roster-rules.yaml\` (npm: \`${RULES_FILE}\`). An alert fires once its condition has held for the time
under "Pending". Uppercase words stand for the alert's labels and value. etcd's rules cover members, leaders, disks and the quota; see
[monitoring](../monitoring.md).`;

/** Replaces annotations that only repeat the alert's labels, and so say nothing until it fires. */
const ANNOTATIONS: Readonly<Record<string, AlertRule['annotations']>> = {
  RosterMemberProblem: {
    summary: 'INSTANCE has a problem that requires operator action',
    description: 'The `text` and `remedy` labels describe the problem and its fix, as does `rosterctl doctor`.',
  },
};

export function generateAlerts(): ReferenceSection {
  const [document] = parseYaml(readFileSync(RULES_FILE, 'utf8'));
  const { groups } = document!.data as { groups: { rules: AlertRule[] }[] };
  const rules = groups
    .flatMap((group) => group.rules)
    .map((rule) => ({ ...rule, annotations: ANNOTATIONS[rule.alert] ?? rule.annotations }));
  const rows = rules.map((rule) => [
    `[${formatCode(rule.alert)}](#${rule.alert.toLowerCase()})`,
    rule.labels.severity,
    rule.for ?? '0s',
    describeAlert(rule),
  ]);
  const blocks = [formatTable(['Alert', 'Severity', 'Pending', 'Meaning'], rows), ...rules.flatMap(formatAlert)];
  return {
    files: [formatPage('alerts', 'Alerts', SUMMARY, blocks)],
    entries: rules.map((rule) => ({ kind: 'alert', scope: '', name: rule.alert, description: describeAlert(rule) })),
  };
}

function formatAlert(rule: AlertRule): string[] {
  const timing = rule.for === undefined ? 'immediately' : `after ${rule.for}`;
  return [
    `## ${rule.alert}`,
    `${describeAlert(rule)} ${replaceTemplates(rule.annotations.description)}`,
    `Severity: ${rule.labels.severity}. Fires ${timing}.`,
    formatCodeBlock('promql', rule.expr),
  ];
}

function describeAlert({ annotations }: AlertRule): string {
  return `${replaceTemplates(annotations.summary)}.`;
}

/** Replaces `{{ $labels.instance }}` with `INSTANCE`, and `{{ $value }}` with `VALUE`. */
function replaceTemplates(text: string): string {
  return text.replace(/\{\{ \$(?:labels\.)?(\w+)[^}]*\}\}/g, (_, name: string) => name.toUpperCase());
}
