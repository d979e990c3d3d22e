/** Lets the user override the system's light or dark theme. */
import { createSetting } from './preferences/settings.ts';

const theme = createSetting('theme');

export const THEMES = { system: 'System', light: 'Light', dark: 'Dark' } as const;

export const getThemeName = (): string => theme.read() ?? 'system';

export function applyTheme(name = getThemeName()): void {
  if (name === 'light' || name === 'dark') document.documentElement.dataset.theme = name;
  else delete document.documentElement.dataset.theme;
}

export function setTheme(name: string): void {
  theme.write(name);
  applyTheme(name);
}
