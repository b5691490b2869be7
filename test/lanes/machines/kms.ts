// A stand-in for AWS KMS on loopback, whose ciphertexts are the master keys themselves. Several
// copies therefore agree without shared state.
//   node test/lanes/machines/kms.ts PORT
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'

createServer((request, response) => {
  void json(request).then((body) => {
    response.end(JSON.stringify({ Plaintext: (body as { CiphertextBlob: string }).CiphertextBlob }))
  })
}).listen(Number(process.argv[2]), '127.0.0.1')
