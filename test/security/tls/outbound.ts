// Reads a key set from the URL in its argument and calls a KMS there, for proxy.test.ts. It prints
// both outcomes.
import { openKms } from '../../../adapters/kms/open.ts'
import { readUrl } from '../../../src/platform/read-url.ts'

const [url = ''] = process.argv.slice(2)
const outcome = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'ok',
    () => 'failed',
  )
const keys = await outcome(readUrl(url, new AbortController().signal))
const kms = openKms({ AWS_ACCESS_KEY_ID: 'id', AWS_SECRET_ACCESS_KEY: 'secret' })
const uri = `aws-kms://arn:aws:kms:eu-west-1:111122223333:key/k?endpoint=${url}`
// The KMS client retries a failure for a long time.
console.log(keys, keys === 'ok' ? await outcome(kms.encrypt(uri, new Uint8Array(32))) : 'skipped')
process.exit(0)
