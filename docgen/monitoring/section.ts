import type { Section } from '../common/section.ts';

export async function generateMonitoring(): Promise<Section> {
  return { files: [], entries: [] };
}
