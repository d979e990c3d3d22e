/** Components that display names of any length and content. */
import { Fragment, type JSX } from 'preact';
import { type Bytes, toDisplayText } from '../store/bytes.ts';

/** Characters that stay visible at the end of a long name. */
const TAIL_LENGTH = 9;

/** A name that is truncated in the middle. */
export function TruncatedName({ name }: { name: string }): JSX.Element {
  const at = name.length > 2 * TAIL_LENGTH ? name.length - TAIL_LENGTH : name.length;
  return (
    <span class="cut" title={name}>
      <span>{name.slice(0, at)}</span>
      <span>{name.slice(at)}</span>
    </span>
  );
}

/** A path that wraps only after slashes. */
export function Path({ name }: { name: string }): JSX.Element {
  return (
    <>
      {name.split(/(?<=\/)/).map((part, i) => (
        <Fragment key={i}>
          {part}
          <wbr />
        </Fragment>
      ))}
    </>
  );
}

/** A key that is truncated at the start. */
export function KeyName({ name }: { name: Bytes }): JSX.Element {
  const text = toDisplayText(name);
  return (
    <span class="leaf" title={text}>
      <bdi dir="ltr">{text}</bdi>
    </span>
  );
}
