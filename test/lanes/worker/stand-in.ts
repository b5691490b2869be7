// Rewrites a copy of a Terraform module so that it applies without Cloudflare's provider, which
// conda-forge lacks. Each Cloudflare block becomes a terraform_data that holds the same arguments,
// so Terraform still evaluates every expression.
//   node test/lanes/worker/stand-in.ts FILE...
import * as fs from 'node:fs'

const BLOCK = /^(?:resource|data) "(cloudflare_\w+)" "(\w+)" \{\n( {2}count .*?\n)?(.*?)^\}/gms
const REFERENCE = /(?:data\.)?\b(cloudflare_\w+)\.(\w+)(\[[^\]]+\])?/g
/** The attributes that Cloudflare computes. */
const COMPUTED = ['id', 'client_id', 'client_secret', 'token']

function block(_: string, type: string, name: string, count = '', body = ''): string {
  const computed = COMPUTED.map((attribute) => `${attribute} = "${type}-${attribute}"\n`).join('')
  const input = computed + body.replace(/^ {2}lifecycle \{.*/ms, '')
  return `resource "terraform_data" "${type}_${name}" {\n${count}input = {\n${input}}\n}`
}

for (const file of process.argv.slice(2)) {
  const text = fs.readFileSync(file, 'utf8').replace(/^ +cloudflare = \{ source.*/m, '')
  fs.writeFileSync(
    file,
    text.replace(REFERENCE, 'terraform_data.$1_$2$3.output').replace(BLOCK, block),
  )
}
