export function formatReleaseNotes(changelog: string, version: string, commit: string): string;
