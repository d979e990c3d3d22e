/** The problems of the services that read a configuration, which a finished rollout says nothing about. */
import type { JSX } from 'preact';
import type { Reports } from '../../../model/rollout-status/rows.ts';
import { PhraseText } from '../../fleet/problem-banner.tsx';
import { problems } from '../../fleet/problems.ts';
import { buildHref } from '../../routing/route.ts';

export function ReaderProblems({ subscribers, groups }: Reports): JSX.Element | null {
  const readers = new Set([
    ...groups.map(({ group }) => group),
    ...subscribers.flatMap(({ reporters }) => reporters.flatMap(({ service }) => service ?? [])),
  ]);
  const own = problems.value.filter(({ kind, subject }) => kind === 'service' && readers.has(subject));
  return own.length === 0 ? null : (
    <ul class="others">
      {own.map(({ title, sentence, link }) => (
        <li key={title}>
          <a href={buildHref(...link)}>
            <PhraseText phrase={sentence} />
          </a>
        </li>
      ))}
    </ul>
  );
}
