// Renders the settings with which common clients connect to a secure cluster. `secure init`, the
// console and docs/guides/security.md show the same text, and tests run it with each client.

/** Addresses, the path of the CA, and either a user or the path of a key with its certificate. */
export type ClientAccess = { readonly bootstrap: readonly string[]; readonly ca: string } & (
  { readonly user: string } | { readonly pem: string }
)

const quoted = (...texts: readonly string[]): string =>
  texts.map((text) => JSON.stringify(text)).join(', ')

/** Returns the lines for each client. The user fills in the password. */
export const clientSettings = (access: ClientAccess): Readonly<Record<string, string[]>> => ({
  Java: java(access),
  librdkafka: librdkafka(access),
  KafkaJS: kafkaJs(access),
  'franz-go': franzGo(access),
})

const JAVA_MTLS = ['security.protocol=SSL', 'ssl.keystore.type=PEM']

const javaScram = (user: string, password: string): string[] => [
  'security.protocol=SASL_SSL',
  'sasl.mechanism=SCRAM-SHA-256',
  'sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required \\',
  `  username="${user}" password="${password}";`,
]

const java = (access: ClientAccess): string[] => [
  `bootstrap.servers=${access.bootstrap.join(',')}`,
  'ssl.truststore.type=PEM',
  `ssl.truststore.location=${access.ca}`,
  ...('user' in access
    ? javaScram(access.user, 'PASSWORD')
    : [...JAVA_MTLS, `ssl.keystore.location=${access.pem}`]),
]

const librdkafka = (access: ClientAccess): string[] => [
  `bootstrap.servers=${access.bootstrap.join(',')}`,
  `ssl.ca.location=${access.ca}`,
  ...('user' in access
    ? [
        'security.protocol=SASL_SSL',
        'sasl.mechanism=SCRAM-SHA-256',
        `sasl.username=${access.user}`,
        'sasl.password=PASSWORD',
      ]
    : [
        'security.protocol=SSL',
        `ssl.certificate.location=${access.pem}`,
        `ssl.key.location=${access.pem}`,
      ]),
]

const kafkaJs = (access: ClientAccess): string[] => [
  ...('pem' in access ? [`const pem = readFileSync(${quoted(access.pem)})`] : []),
  'const kafka = new Kafka({',
  `  brokers: [${quoted(...access.bootstrap)}],`,
  ...('user' in access
    ? [
        `  ssl: { ca: readFileSync(${quoted(access.ca)}) },`,
        `  sasl: { mechanism: "scram-sha-256", username: ${quoted(access.user)}, password },`,
      ]
    : [`  ssl: { ca: readFileSync(${quoted(access.ca)}), cert: pem, key: pem },`]),
  '})',
]

const GO_CHECK = 'if err != nil { panic(err) }'

const franzGo = (access: ClientAccess): string[] => [
  `ca, err := os.ReadFile(${quoted(access.ca)})`,
  GO_CHECK,
  ...('pem' in access
    ? [`cert, err := tls.LoadX509KeyPair(${quoted(access.pem, access.pem)})`, GO_CHECK]
    : []),
  'roots := x509.NewCertPool()',
  'roots.AppendCertsFromPEM(ca)',
  'opts := []kgo.Opt{',
  `  kgo.SeedBrokers(${quoted(...access.bootstrap)}),`,
  ...('user' in access
    ? [
        '  kgo.DialTLSConfig(&tls.Config{RootCAs: roots}),',
        `  kgo.SASL(scram.Auth{User: ${quoted(access.user)}, Pass: password}.AsSha256Mechanism()),`,
      ]
    : ['  kgo.DialTLSConfig(&tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}}),']),
  '}',
]

/** Returns a file for Kafka's tools. It embeds the PEM texts, so it works from any directory. */
export function javaProperties(
  ca: string,
  login:
    | { readonly key: string; readonly cert: string }
    | { readonly user: string; readonly password: string },
): string {
  const embedded = (pem: string): string => pem.trim().replaceAll('\n', '\\n\\\n  ')
  return [
    ...('user' in login
      ? javaScram(login.user, login.password)
      : [
          ...JAVA_MTLS,
          `ssl.keystore.key=${embedded(login.key)}`,
          `ssl.keystore.certificate.chain=${embedded(login.cert)}`,
        ]),
    'ssl.truststore.type=PEM',
    `ssl.truststore.certificates=${embedded(ca)}\n`,
  ].join('\n')
}
