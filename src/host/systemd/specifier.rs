//! The specifiers of unit files: `%H` is the host's name, `%p` the unit's.

/// The values of a unit's specifiers.
#[derive(Clone, Copy, Debug)]
pub struct Specifiers<'a> {
    /// The unit's name without `.service`.
    pub unit: &'a str,
    pub machine: &'a str,
}

pub struct Expanded {
    pub text: String,
    /// The specifiers such as `%m` that remain in the text, because only systemd knows their values.
    pub unknown: Vec<String>,
}

impl Specifiers<'_> {
    pub fn expand(&self, text: &str) -> Expanded {
        let mut out = String::new();
        let mut unknown = Vec::new();
        let mut letters = text.chars();
        while let Some(letter) = letters.next() {
            if letter != '%' {
                out.push(letter);
                continue;
            }
            let Some(name) = letters.next() else {
                out.push('%');
                break;
            };

            if name == 'n' {
                out.push_str(self.unit);
                out.push_str(".service");
            } else if let Some(value) = self.value(name) {
                out.push_str(value);
            } else {
                unknown.push(format!("%{name}"));
                out.extend(['%', name]);
            }
        }
        Expanded { text: out, unknown }
    }

    fn value(&self, name: char) -> Option<&str> {
        let (prefix, instance) = self.unit.split_once('@').unwrap_or((self.unit, ""));
        Some(match name {
            '%' => "%",
            'H' => self.machine,
            'l' => self.machine.split('.').next().unwrap_or_default(),
            'N' => self.unit,
            'p' => prefix,
            'i' | 'I' => instance,
            'j' => prefix.rsplit('-').next().unwrap_or_default(),
            't' => "/run",
            'S' => "/var/lib",
            'C' => "/var/cache",
            'L' => "/var/log",
            'E' => "/etc",
            'T' => "/tmp",
            'V' => "/var/tmp",
            'h' => "/root",
            'u' => "root",
            'U' => "0",
            _ => return None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn known_specifiers_are_replaced_and_unknown_ones_are_listed() {
        let unit = Specifiers { unit: "etcd@a", machine: "h1.example" };
        let Expanded { text, unknown } = unit.expand("-/etc/default/%p --name=%i.%H-%l %%x %n %m");
        assert_eq!(text, "-/etc/default/etcd --name=a.h1.example-h1 %x etcd@a.service %m");
        assert_eq!(unknown, ["%m"]);
    }
}
