/** Lets the user override the system's light or dark theme. */
import { setting } from './preferences/settings.ts';

const theme = setting('theme');

export const THEMES = { system: 'System', light: 'Light', dark: 'Dark' } as const;

export const themeName = (): string => theme.read() ?? 'system';

export function applyTheme(name = themeName()): void {
  if (name === 'light' || name === 'dark') document.documentElement.dataset.theme = name;
  else delete document.documentElement.dataset.theme;
}

export function chooseTheme(name: string): void {
  theme.write(name);
  applyTheme(name);
}
