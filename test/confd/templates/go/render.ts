import { KeyTree } from '../../../../confd/keys/key-tree.ts';
import { TrackingReader } from '../../../../confd/keys/reader.ts';
import { GoTemplate } from '../../../../confd/templates/go/template.ts';
import { bytesToText } from '../../../../lib/text/byte-text.ts';
import { keys } from './expected.ts';

/** Tuesday, 14 November 2023, 22:13:20.123 UTC. */
const now = new Date(1_700_000_000_123);

/** Renders a Go template against the keys in expected.ts. Both the source and the output are byte strings. */
export function render(source: string): string {
  const tree = new KeyTree();
  for (const [key, value] of Object.entries(keys)) tree.set(key, bytesToText(Buffer.from(value, 'latin1')));
  const names = { addresses: () => [], services: () => [] };
  return new GoTemplate('/etc/confd/templates/test.tmpl', source).render({
    keys: new TrackingReader(tree, '', ['']),
    names,
    now,
  });
}
