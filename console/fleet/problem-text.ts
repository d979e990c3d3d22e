/** A problem as the console shows it, and the helpers that put problems into words. */
import type { AnyProblem } from '../../model/problems/problem.ts';
import type { Bytes } from '../store/bytes.ts';
import { formatList, t } from '../text/text.ts';
import { buildPhrase, formatPastTime, type Phrase, type PhraseValues, toPlainText } from './phrase.ts';

export type ProblemKind = 'store' | 'node' | 'service' | 'rollout' | 'file';

export interface FleetProblem {
  readonly kind: ProblemKind;
  /** `bad` means that something is broken. `warn` means that it is degraded. */
  readonly level: 'bad' | 'warn';
  /** The node, service, file path, rollout prefix or member. '' for the whole cluster. */
  readonly subject: string;
  /** Unix milliseconds, or undefined if unknown. */
  readonly since: number | undefined;
  /** Short form for the tab title, such as `geo-lookup is down`. */
  readonly title: string;
  /** The full sentence, including the time. The last segment is the period. */
  readonly sentence: Phrase;
  /** The check or application output, or '' if unknown. */
  readonly why: string;
  /** Replaces the instance counts and `why` in the overview's diagram. */
  readonly summary?: string;
  /** Route arguments: the screen and the item to open. */
  readonly link: readonly [screen: string, chosen?: Bytes];
  /** What it stands for. Omitted for a problem of the store itself, which no record describes. */
  readonly sources?: readonly AnyProblem[];
}

export type ProblemOf<Kind extends AnyProblem['kind']> = AnyProblem & { readonly kind: Kind };

export const selectProblems = <Kind extends AnyProblem['kind']>(
  all: readonly AnyProblem[],
  ...kinds: Kind[]
): ProblemOf<Kind>[] => all.filter((each): each is ProblemOf<Kind> => kinds.some((kind) => kind === each.kind));

/** The fields that follow from what a sentence stands for. */
export const standFor = (sources: readonly AnyProblem[]): Pick<FleetProblem, 'level' | 'sources'> => ({
  level: sources.some(({ severity }) => severity === 'critical') ? 'bad' : 'warn',
  sources,
});

export type Headline = Pick<FleetProblem, 'title' | 'sentence' | 'since'>;

export const toHeadline = (phrase: Phrase): Headline => ({
  title: toPlainText(phrase),
  sentence: withPeriod(phrase),
  since: undefined,
});

/** Takes two templates, without and with the time: `*{name} is down*`, `*{name} has been down* since {time}`. */
export function buildHeadline(
  plain: string,
  withTime: string,
  values: PhraseValues,
  since: number | undefined,
): Headline {
  const headline = toHeadline(buildPhrase(plain, values));
  if (since === undefined) return headline;
  return {
    ...headline,
    since,
    sentence: withPeriod(buildPhrase(withTime, { ...values, time: formatPastTime(since) })),
  };
}

/** Inserts `tail` before the period. */
export const extendHeadline = (headline: Headline, tail: Phrase): Headline => ({
  ...headline,
  sentence: headline.sentence.toSpliced(-1, 0, ...tail),
});

const withPeriod = (sentence: Phrase): Phrase => [...sentence, { text: t('.'), marked: false }];

/** Causes are reported as clauses. One that starts with a hostname or a path keeps its case. */
export const toSentence = (text: string): string =>
  text.replace(/^[a-z](?=[a-z]*:? )/, (letter) => letter.toUpperCase()).replace(/\.?$/, t('.'));

/** Maximum number of nodes named in a sentence. */
const NODES_MAX = 3;

export function formatNodeNames(names: readonly string[]): string {
  const all = [...new Set(names)];
  return all.length <= NODES_MAX
    ? formatList(all)
    : `${all.slice(0, NODES_MAX).join(t(', '))} ${t('and {n} more', { n: all.length - NODES_MAX })}`;
}
