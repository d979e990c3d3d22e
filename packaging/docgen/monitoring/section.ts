import type { ReferenceSection } from '../common/section.ts';
import { generateAlerts } from './alerts.ts';
import { generateErrors } from './errors.ts';
import { generateMetrics } from './metrics.ts';

export async function generateMonitoring(): Promise<ReferenceSection> {
  const sections = [generateMetrics(), generateAlerts(), generateErrors()];
  return { files: sections.flatMap(({ files }) => files), entries: sections.flatMap(({ entries }) => entries) };
}
