/** Generated with `new EncryptorFactory(salt).create(password).encrypt(secret)` from spring-cloud-context 4.3.0. */
export const SPRING_VALUES = [
  {
    lines: 'cipher my key',
    secret: 's3cret',
    value: '{cipher}fbf4a7d20b77b6cf097c76647714074e810f2b5346452caf4341df8d6d59996c',
  },
  {
    lines: 'cipher my key',
    secret: '',
    value: '{cipher}9ff46c96dd0fe334a612a77983319929067eff837333d0ad80669f121ae55fc0',
  },
  {
    lines: 'cipher my key',
    secret: 'exactly 16 bytes',
    value: '{cipher}7486a74697468352b21fba9f3cb6d837fbce4ad2a5b66865d95518f1b43abd09780ec86de9edbdef5d122912273f05d7',
  },
  {
    lines: 'cipher päss #€=',
    secret: 'grüße 🔑\nline 2',
    value: '{cipher}97b9f06d9cdb3d96f03874c3b1b0df98d93b2deeafba91feca6913be5c36bd0ee6b564d3db8fcda3d912ebc74c7ae901',
  },
  {
    lines: 'cipher my key\ncipher-salt 0123456789abcdef',
    secret: 'salted',
    value: '{cipher}85ea4cdd439f0b3562de1ab45b65e8f81e17c7a9a5ec078f6a5cc8ad3d4bf21e',
  },
] as const;

export const [SPRING] = SPRING_VALUES;
