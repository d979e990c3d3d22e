/** Schemas for HTTP responses from other members, which are validated like any other external input. */
import { z } from 'zod';

const UINT64_MAX = 2n ** 64n - 1n;

/** The `/members` response, with IDs as strings. */
export const membersSchema = z.array(
  z.object({
    id: z
      .string()
      .regex(/^\d{1,20}$/)
      .transform(BigInt)
      .refine((id) => id > 0n && id <= UINT64_MAX),
    peerURLs: z.array(z.string()),
    isLearner: z.boolean().default(false),
    name: z.string().default(''),
    clientURLs: z.array(z.string()).nullish(),
  }),
);

/** Response of `/version`. */
export const versionSchema = z.object({
  etcdserver: z.string(),
  etcdcluster: z.string(),
  storage: z.string(),
  release: z.string(),
  commit: z.string(),
  clusterRelease: z.string(),
});
/** Response of `/members/hashkv`. */
export const hashSchema = z.object({
  hash: z.number().int(),
  revision: z.number().int(),
  compactRevision: z.number().int(),
  currentRevision: z.number().int(),
});
/** Response of `/members/status`. */
export const statusSchema = z.object({
  appliedIndex: z.number(),
  bytes: z.number(),
  diskMs: z.number().nullable(),
  upSeconds: z.number(),
  release: z.string(),
  commit: z.string(),
  rejectedHosts: z.array(z.object({ name: z.string(), reason: z.string(), time_ms: z.number() })),
});
/** The versions that a member reports. */
export type MemberVersion = z.infer<typeof versionSchema>;
