import type { Section } from '../common/section.ts';

export async function generateFields(): Promise<Section> {
  return { files: [], entries: [] };
}
