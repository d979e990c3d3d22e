/** In characters, chosen so that a reason never exceeds the store's byte limit. */
export const REASON_LENGTH_MAX = 170;

/** Returns the value of a form field. */
export function readField(form: HTMLFormElement, name: string): string {
  return (form.elements.namedItem(name) as HTMLInputElement).value;
}

/** Returns the trimmed value of a submitted field, or '' if there is no such field. */
export function readFormText(form: FormData, name: string): string {
  const value = form.get(name);
  return typeof value === 'string' ? value.trim() : '';
}
