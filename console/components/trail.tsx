/** A timeline of a change's effects: saved, written, reloaded, healthy. */
import type { JSX } from 'preact';
import './trail.css';

export interface TrailStep {
  readonly title: string;
  /** Where and when. */
  readonly detail: string;
  /** `go` means in progress. `bad` means that the change failed at this step. */
  readonly state?: 'go' | 'bad';
}

export function Trail({ steps }: { steps: readonly TrailStep[] }): JSX.Element {
  return (
    <ol class="trail">
      {steps.map(({ title, detail, state }) => (
        <li key={title} class={state}>
          <b>{title}</b>
          <small>{detail}</small>
        </li>
      ))}
    </ol>
  );
}
