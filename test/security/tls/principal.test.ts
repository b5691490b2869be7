// Tests subjects and mapping rules. The expected values come from Java 17 and Kafka 4.3.
import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { FormatError, UsageError } from '../../../src/base/errors.ts'
import { principalMapper } from '../../../src/security/tls/principal-rules.ts'
import { subjectOf, termsOf } from '../../../src/security/tls/subject.ts'

const golden = readFileSync(new URL('../../golden/tls/subjects.json', import.meta.url), 'utf8')
const sequence = (hex: string): string => `3081${Buffer.of(hex.length / 2).toString('hex')}${hex}`
const certificateOf = (name: string, version = 'a003020102'): Uint8Array =>
  Buffer.from(sequence(sequence(`${version}020101300030003000${name}`)), 'hex')

test.each(JSON.parse(golden) as [string, string][])(
  'subjectOf() matches Java (%#)',
  (name, text) => {
    expect(subjectOf(certificateOf(name))).toBe(text)
    expect(subjectOf(certificateOf(name, ''))).toBe(text)
  },
)

test('subjectOf() keeps subjects with invalid UTF-8 apart', () => {
  expect(subjectOf(certificateOf('300c310a300806035504031401e9'))).toBe('CN=#1401e9')
})

test.each([
  ['170d', '280229235958Z', '2028-02-29T23:59:58.999Z'],
  ['170d', '500101000000Z', '1950-01-01T00:00:00.999Z'],
  ['180f', '21000301010203Z', '2100-03-01T01:02:03.999Z'],
])('termsOf() reads the expiry %s %s', (head, text, time) => {
  const validity = sequence((head + Buffer.from(text).toString('hex')).repeat(2))
  const der = Buffer.from(sequence(sequence(`02010130003000${validity}30003000`)), 'hex')
  expect(termsOf(der, { sha256: () => new Uint8Array(32) }).expiresAtMs).toBe(Date.parse(time))
})

test('subjectOf() refuses every truncation', () => {
  const whole = certificateOf('300c310a30080603550403140161')
  for (let end = 0; end < whole.length; end++) {
    expect(() => subjectOf(whole.subarray(0, end))).toThrow(FormatError)
  }
})

test.each([
  ['DEFAULT', 'CN=a,O=b', 'CN=a,O=b'],
  ['RULE:^CN=(.*?),OU=Svc.*$/$1/', 'CN=app,OU=Svc,O=x', 'app'],
  ['RULE:^CN=(.*?),OU=Svc.*$/$1/', 'CN=app,OU=Dev', null],
  ['RULE:^CN=x$/y/ , ,DEFAULT', 'CN=z', 'CN=z'],
  ['RULE:^CN=(.*?),OU=(.*?)$/$1@$2/L', 'CN=Al,OU=Dev', 'al@dev'],
  ['RULE:^.*[Cc][Nn]=([a-z.]*).*$/$1/U', 'O=x,cn=a.b', 'A.B'],
  ['RULE:CN=(\\w+)/$1/', 'CN=a,O=b', null],
  ['RULE:(.*)/u-$1/', 'CN=a', 'u-CN=au-'],
  ['RULE:CN=(.*?)/x$1/', 'CN=abc', 'xabc'],
  ['RULE:^CN=(.)\\/(.{1,3})$/$2\\/$1/', 'CN=a/b', 'b/a'],
  ['RULE:^CN=(.*)$/$1$4$12$0\\$/', 'CN=a', 'a$4a2CN=a$'],
  ['RULE:(?i)^cn=(?<n>.*)$/${n}/', 'CN=Al', 'Al'],
  ['RULE:^CN=(a)?(.*)$/$1$2/', 'CN=$&', '$&'],
  ['RULE:^CN=admin$/root/', 'CN=admin\n', null],
  ['RULE:CN=a|CN=b/x/', 'CN=ab', null],
])('%s maps %j to %s', (rules, subject, name) => {
  expect(principalMapper(rules)(subject)).toBe(name)
})

test('an empty name is no name', () => {
  expect(principalMapper('DEFAULT')('')).toBeNull()
  expect(principalMapper('RULE:^CN=(.*)$/$1/,DEFAULT')('CN=')).toBeNull()
})

test.each([
  'default',
  'RULE:a/b',
  'RULE:a/b/LU',
  'RULE:a)|(b/c/',
  'RULE:\\p{Alpha}/b/',
  'RULE:\\Qa\\E/b/',
  'RULE:[a-z&&[^b]]/c/',
  'RULE:a*+/b/',
  'RULE:(a)/${n}/',
])('the rule %s is refused', (rules) => {
  expect(() => principalMapper(rules)).toThrow(UsageError)
})
