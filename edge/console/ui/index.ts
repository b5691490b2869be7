// The shared components and formats. Views import them from here. styles/base.css has the tokens
// and a few utility classes.
export * from './button.tsx'
export * from './code.tsx'
export * from './dialog.tsx'
export * from './fields.tsx'
export * from './format.ts'
export * from './icon.tsx'
export * from './layout.tsx'
export * from './plot.tsx'
export * from './states.tsx'
export * from './table.tsx'
export * from './toast.tsx'
export * from './values.tsx'
