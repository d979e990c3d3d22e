import type { Section } from '../common/section.ts';

export async function generateClient(): Promise<Section> {
  return { files: [], entries: [] };
}
