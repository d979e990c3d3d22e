import type { Section } from '../common/section.ts';

export async function generateTemplates(): Promise<Section> {
  return { files: [], entries: [] };
}
