/** Reads metric definitions from the Prometheus text format. */

export interface MetricDoc {
  readonly name: string;
  readonly type: string;
  readonly labels: readonly string[];
  readonly help: string;
}

/** A metric has only the labels that its samples show. */
export function parseExposition(text: string): MetricDoc[] {
  return text
    .split(/^# HELP /m)
    .slice(1)
    .map((block) => {
      const [, name = '', help = '', type = '', samples = ''] =
        /^(\S+) ([^\n]*)\n# TYPE \S+ (\w+)(.*)$/s.exec(block) ?? [];
      const labels = new Set([...samples.matchAll(/(\w+)="(?:[^"\\]|\\.)*"/g)].map(([, label]) => label!));
      if (type === 'histogram') labels.delete('le');
      return { name, type, labels: [...labels], help };
    });
}
