/** A screen's headline: the problem, when it began, its cause, and the relevant actions. */
import type { ComponentChildren, JSX } from 'preact';
import { useState } from 'preact/hooks';
import { buildHref } from '../routing/route.ts';
import { pluralize, t } from '../text/text.ts';
import { findCauseLazily } from './lazy-causes.ts';
import { mayUndo, openUndo } from './lazy-undo.tsx';
import type { Phrase } from './phrase.ts';
import type { FleetProblem } from './problem-text.ts';
import { formatAuthorName } from './problems.ts';

export function PhraseText({ phrase }: { phrase: Phrase }): JSX.Element {
  return (
    <>
      {phrase.map(({ text, marked }) =>
        marked ? (
          <em class="bad" key={text}>
            {text}
          </em>
        ) : (
          text
        ),
      )}
    </>
  );
}

export interface ProblemBannerProps {
  readonly problem: FleetProblem;
  /** Additional problems, shown as links below the headline. */
  readonly others?: readonly FleetProblem[];
  /** A warning that the problem list may be incomplete. */
  readonly note?: string;
  /** Whether the screen already shows the problem's subject, so no link to it is needed. */
  readonly isOpen?: boolean;
  /** Additional buttons. */
  readonly children?: ComponentChildren;
}

/** The number of additional problems that are listed at first, and that each click adds. */
const OTHERS_SHOWN = 3;
const OTHERS_ADDED = 100;

export function ProblemBanner({ problem, others = [], note = '', isOpen, children }: ProblemBannerProps): JSX.Element {
  const [shown, setShown] = useState(OTHERS_SHOWN);
  const { why, link, kind, subject } = problem;
  const cause = findCauseLazily(problem);
  const undo = cause?.canUndo === true ? cause.change : undefined;
  const sentence = problem.sentence.toSpliced(-1, 0, ...(cause?.clause ?? []));
  const name = link[0] === 'files' ? subject.slice(subject.lastIndexOf('/') + 1) : subject;
  const linkLabel = kind === 'store' ? t('View cluster') : t('View {name}', { name });
  return (
    <section class="lede" aria-label={t('Status')}>
      <h1>
        <PhraseText phrase={sentence} />
      </h1>
      {why === '' ? null : <p>{why}</p>}
      {others.length === 0 ? null : (
        <ul class="others">
          {others.slice(0, shown).map((other) => (
            <li key={other.title + other.subject}>
              <a href={buildHref(...other.link)} title={other.why}>
                <PhraseText phrase={other.sentence} />
              </a>
            </li>
          ))}
          {others.length <= shown ? null : (
            <li>
              <button type="button" class="link" onClick={() => setShown(shown + OTHERS_ADDED)}>
                {pluralize(others.length - shown, '{n} more problem', '{n} more problems')}
              </button>
            </li>
          )}
        </ul>
      )}
      {note === '' ? null : <p class="warn">{note}</p>}
      <div class="acts">
        {undo === undefined || !mayUndo(undo.key) ? null : (
          <button type="button" class="btn main" onClick={() => openUndo(undo)}>
            {t('Undo {name}’s change…', { name: formatAuthorName(undo.author) })}
          </button>
        )}
        {isOpen === true ? null : (
          <a class="btn" href={buildHref(...link)}>
            {linkLabel}
          </a>
        )}
        {children}
      </div>
    </section>
  );
}
