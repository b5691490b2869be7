// Recognizes what tools leave in git in place of a secret. Everyone can read it, so it is no value.

const FORMS = [
  /(^|=)ENC[[(]/, // SOPS, eyaml and Jasypt
  /^\$ANSIBLE_VAULT;/,
  /^(U2FsdGVkX1|\{cipher\}|# STRONGBOX)/, // OpenSSL, Spring and Strongbox
  /^\0GITCRYPT/,
  /^(age-encryption\.org\/|-----BEGIN (AGE ENCRYPTED FILE|PGP MESSAGE))/,
  /^\{[^]*"sops"\s*:\s*\{/,
  /^version https:\/\/git-lfs/,
  /^(vault:|ref\+\w+:\/\/|op:\/\/|<path:)/, // references to a vault
  /^(\$\{.+\}|\$\(\w+\)|\$[A-Z]+_[A-Z_]+|<no value>|\{\{.+\}\})$/, // templates
]

/** Whether a text is ciphertext or an unexpanded variable. */
export const isConcealed = (text: string): boolean => FORMS.some((form) => form.test(text.trim()))
