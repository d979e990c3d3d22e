export const DOWNLOADS: Readonly<Record<'npm' | 'imageCache' | 'debianRoot', string>>;
