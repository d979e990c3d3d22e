/** etcd's default and limits for --bcrypt-cost. Each increment doubles the hashing time. */
export const BCRYPT_COST = 10;
export const BCRYPT_COST_MIN = 4;
export const BCRYPT_COST_MAX = 31;
